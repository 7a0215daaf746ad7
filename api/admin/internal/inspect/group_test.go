package inspect

import (
	"context"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// cannedBroker returns its response with the key of the request. It supports no other requests.
type cannedBroker struct {
	cluster.Brokers
	responses []kmsg.Response
}

func (b cannedBroker) Coordinator(_ context.Context, _ entity.Name, req kmsg.Request) (kmsg.Response, error) {
	for _, resp := range b.responses {
		if resp.Key() == req.Key() {
			return resp, nil
		}
	}
	return nil, cluster.ErrUnsupported
}

func TestDescribeAtBroker(t *testing.T) {
	classic := func(state string, code int16) kmsg.Response {
		return &kmsg.DescribeGroupsResponse{Groups: []kmsg.DescribeGroupsResponseGroup{{Group: "g", State: state, ErrorCode: code}}}
	}
	offsets := func(groupCode, partitionCode int16) kmsg.Response {
		return &kmsg.OffsetFetchResponse{Version: 9, Groups: []kmsg.OffsetFetchResponseGroup{{Group: "g", ErrorCode: groupCode, Topics: []kmsg.OffsetFetchResponseGroupTopic{
			{Topic: "in", Partitions: []kmsg.OffsetFetchResponseGroupTopicPartition{{Partition: 1, Offset: 7}, {Partition: 2, Offset: -1, ErrorCode: partitionCode}, {Offset: 5}}},
		}}}}
	}
	consumer := &kmsg.ConsumerGroupDescribeResponse{Groups: []kmsg.ConsumerGroupDescribeResponseGroup{{
		Group: "g", State: "Stable", Members: []kmsg.ConsumerGroupDescribeResponseGroupMember{
			{MemberID: "m", Assignment: kmsg.Assignment{TopicPartitions: []kmsg.AssignmentTopicPartition{{Topic: "in", Partitions: []int32{1, 2}}}}},
		},
	}}}
	streams := &kmsg.StreamsGroupDescribeResponse{Groups: []kmsg.StreamsGroupDescribeResponseGroup{{
		Group: "g", State: "Stable",
		Topology: &kmsg.StreamsGroupDescribeResponseGroupTopology{Subtopologies: []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: []string{"in"}}, {SubtopologyID: "1", RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "by-key"}}},
		}},
		Members: []kmsg.StreamsGroupDescribeResponseGroupMember{
			{MemberID: "m", Assignment: kmsg.StreamsAssignment{ActiveTasks: []kmsg.TaskIDs{{SubtopologyID: "1", Partitions: []int32{3}}}}},
		},
	}}}
	share := &kmsg.ShareGroupDescribeResponse{Groups: []kmsg.ShareGroupDescribeResponseGroup{{GroupID: "g", GroupState: "Empty"}}}
	notFound, denied := kerr.GroupIDNotFound.Code, kerr.GroupAuthorizationFailed.Code
	for _, c := range []struct {
		responses []kmsg.Response
		want      string
	}{
		{[]kmsg.Response{classic("Empty", 0), offsets(0, 0)}, "true 0 classic Empty in-0=5 in-1=7"},
		{[]kmsg.Response{classic("Dead", notFound), consumer, offsets(0, 0)}, "true 0 consumer Stable in-0=5 in-1=7 [{in [1 2]}]"},
		{[]kmsg.Response{classic("Dead", 0), streams, offsets(0, 0)}, "true 0 streams Stable in-0=5 in-1=7 [{by-key [3]}]"},
		{[]kmsg.Response{classic("Dead", notFound), share}, "true 0 share Empty"},
		{[]kmsg.Response{classic("Dead", 0)}, "false 69  Dead"},
		// A failure is neither a missing group, nor a group without offsets.
		{[]kmsg.Response{classic("", denied)}, "true 30  Unknown"},
		{[]kmsg.Response{classic("Empty", 0), offsets(denied, 0)}, "true 30  Unknown"},
		{[]kmsg.Response{classic("Empty", 0), offsets(0, kerr.TopicAuthorizationFailed.Code)}, "true 29  Unknown"},
		{[]kmsg.Response{classic("Empty", 0)}, "true 15  Unknown"},
	} {
		b := cannedBroker{responses: c.responses}
		g := GroupAtBroker(t.Context(), b, "g")
		g.addBrokerOffsets(t.Context(), b)
		got := fmt.Sprintf("%t %d %s %s", !g.IsMissing(), g.Code, g.Type, g.State)
		for _, o := range g.Offsets {
			got += fmt.Sprintf(" %s-%d=%d", o.Topic, o.Partition, o.Offset)
		}
		for _, m := range g.Members {
			got += fmt.Sprint(" ", m.Reads.Assigned)
		}
		if got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
