package cluster_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
)

func TestHiddenTopics(t *testing.T) {
	acls := &kmsg.DescribeACLsResponse{Resources: []cluster.ACLs{
		{ResourceName: "secret", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral},
		{ResourceName: "open-", ResourcePatternType: kmsg.ACLResourcePatternTypePrefixed},
	}}
	for i := range 1000 {
		acls.Resources = append(acls.Resources, cluster.ACLs{ResourceName: fmt.Sprint("t", i), ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral})
	}
	acls.Resources = append(acls.Resources, cluster.ACLs{ResourceName: "pay-", ResourcePatternType: kmsg.ACLResourcePatternTypePrefixed})
	broker := cluster.RequestorFunc(func(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
		asked, isMetadata := req.(*kmsg.MetadataRequest)
		if !isMetadata {
			return acls, nil
		}
		if asked.AllowAutoTopicCreation {
			t.Error("the request would create topics")
		}
		resp := &kmsg.MetadataResponse{}
		for _, topic := range asked.Topics {
			code := kerr.UnknownTopicOrPartition.Code
			if *topic.Topic == "secret" || strings.HasPrefix(*topic.Topic, "pay-") {
				code = kerr.TopicAuthorizationFailed.Code
			}
			resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{Topic: topic.Topic, ErrorCode: code})
		}
		return resp, nil
	})
	if hidden, err := cluster.HiddenTopics(t.Context(), broker, acls.Resources); err != nil || !slices.Equal(hidden, []string{"pay-*", "secret"}) {
		t.Errorf("got %q, %v", hidden, err)
	}
	acls = &kmsg.DescribeACLsResponse{ErrorCode: kerr.SecurityDisabled.Code}
	if listed, err := cluster.TopicACLs(t.Context(), broker); err != nil || listed != nil {
		t.Errorf("without an authorizer: got %v, %v", listed, err)
	}
}
