//go:build kafka && full

package securitytest

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestTakeNeedsReadOnTheTopics takes a group whose topic the account may first not see, then only describe, and then read.
func TestTakeNeedsReadOnTheTopics(t *testing.T) {
	t.Parallel()
	k := sharedCluster()
	user, topic, group := unique("account"), unique("hidden"), unique("group")
	k.createTopics(t, 1, topic)
	await(t, "a commit", func(ctx context.Context) error {
		return k.admin.CommitAllOffsets(ctx, group, kadm.Offsets{topic: {0: {At: 100, LeaderEpoch: -1}}})
	})
	k.Grant(t, user, rig.OnTopic("__consumer_offsets", kmsg.ACLOperationRead), rig.OnGroup(group, kmsg.ACLOperationRead),
		rig.OnCluster(kmsg.ACLOperationClusterAction), rig.OnCluster(kmsg.ACLOperationIdempotentWrite))
	n := start(t, k.accountSettings(withOAuth.as(user)))
	for _, next := range []kmsg.ACLOperation{kmsg.ACLOperationDescribe, kmsg.ACLOperationRead} {
		for _, flag := range []string{"--dry-run", "--yes"} {
			if out, err := n.Admin("groups", "take", group, flag); err == nil || !strings.Contains(out+err.Error(), `Read on the topic "`+topic) {
				t.Fatalf("%s is not refused for the topic: %s, %v", flag, out, err)
			}
		}
		k.Grant(t, user, rig.OnTopic(topic, next))
	}
	if out := n.ask(t, "groups", "take", group, "--yes"); !strings.Contains(out, "lacks Delete on the group") {
		t.Errorf("the plan does not name the missing right: %s", out)
	}
}
