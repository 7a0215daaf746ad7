package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
)

// aclBroker has ACLs for a thousand topics, and hides the names that begin with one of its denied prefixes.
type aclBroker struct {
	denied  []string
	omitted string // a name that its Metadata responses lack
	aclCode int16  // the error of DescribeAcls
}

func (b aclBroker) code(topic string) int16 {
	if slices.ContainsFunc(b.denied, func(prefix string) bool { return strings.HasPrefix(topic, prefix) }) {
		return kerr.TopicAuthorizationFailed.Code
	}
	return kerr.UnknownTopicOrPartition.Code
}

func (b aclBroker) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	switch req := req.(type) {
	case *kmsg.OffsetFetchRequest:
		topic := req.Groups[0].Topics[0].Topic
		return &kmsg.OffsetFetchResponse{Groups: []kmsg.OffsetFetchResponseGroup{{Group: "g", Topics: []kmsg.OffsetFetchResponseGroupTopic{{
			Topic: topic, Partitions: []kmsg.OffsetFetchResponseGroupTopicPartition{{ErrorCode: b.code(topic)}},
		}}}}}, nil
	case *kmsg.MetadataRequest:
		if req.AllowAutoTopicCreation || len(req.Topics) > cluster.MaxNamedTopics {
			return nil, errors.New("the request would create topics, or is too large")
		}
		resp := &kmsg.MetadataResponse{}
		for _, t := range req.Topics {
			if *t.Topic != b.omitted {
				resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{Topic: t.Topic, ErrorCode: b.code(*t.Topic)})
			}
		}
		return resp, nil
	}
	names := []string{"secret", "__consumer_offsets", "__transaction_state"}
	for i := range 1000 {
		names = append(names, fmt.Sprint("t", i))
	}
	resp := &kmsg.DescribeACLsResponse{ErrorCode: b.aclCode}
	for _, name := range names {
		resp.Resources = append(resp.Resources, cluster.ACLs{ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral})
	}
	resp.Resources = append(resp.Resources, cluster.ACLs{ResourceName: "pay-", ResourcePatternType: kmsg.ACLResourcePatternTypePrefixed})
	return resp, nil
}

func TestCheckNoHiddenTopics(t *testing.T) {
	for name, c := range map[string]struct {
		broker aclBroker
		want   string // the end of the error
	}{
		"nothing is hidden":               {},
		"only internal topics are hidden": {broker: aclBroker{denied: []string{"__"}}},
		"there is no authorizer":          {broker: aclBroker{aclCode: kerr.SecurityDisabled.Code}},
		"a name and a prefix are hidden":  {aclBroker{denied: []string{"secret", "pay-"}}, "may describe all topics, including pay-*, secret"},
		"topics without ACLs are hidden":  {aclBroker{denied: []string{""}}, "may describe all topics"},
		"the ACLs are hidden":             {aclBroker{aclCode: kerr.ClusterAuthorizationFailed.Code}, "Describe on the cluster"},
		"a response lacks a topic":        {aclBroker{omitted: "t700"}, "lacks the topics t700"},
	} {
		err := cluster.CheckNoHiddenTopics(t.Context(), c.broker, "g", func() ([]cluster.ACLs, error) { return cluster.TopicACLs(t.Context(), c.broker) })
		if (err == nil) != (c.want == "") || err != nil && !strings.HasSuffix(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}
