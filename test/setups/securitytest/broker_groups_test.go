//go:build kafka

package securitytest

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestOnlyReadersClaimNames checks that a client needs Read on a group to leave its name to the broker.
func TestOnlyReadersClaimNames(t *testing.T) {
	t.Parallel()
	k := sharedCluster()
	n := k.startGateway(t, plainAccount)
	denied, allowed := unique("denied"), unique("allowed")
	c := k.userWith(t, rig.OnGroup(denied, kmsg.ACLOperationDescribe), rig.OnGroup(allowed, kmsg.ACLOperationRead),
		rig.OnTopic("*", kmsg.ACLOperationDescribe)).connect(t, n.at)
	join := func(group string) int16 {
		req := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: group, MemberID: "m", SubscribedTopicNames: []string{"t"}}
		return exchange(t, c, req).(*kmsg.ShareGroupHeartbeatResponse).ErrorCode
	}
	if code := join(denied); code != kerr.GroupAuthorizationFailed.Code {
		t.Errorf("joining without the right: %v", kerr.ErrorForCode(code))
	}
	exchange(t, c, &kmsg.DescribeGroupsRequest{Groups: []string{denied}})
	n.ExpectNothingPassed(t)
	rig.Retry(t, "the join", func() error { return kerr.ErrorForCode(join(allowed)) })
}
