package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/model/entity"
)

func TestWhichOffsetsCount(t *testing.T) {
	subscribe := func(topics ...string) []byte { return (&kmsg.ConsumerMemberMetadata{Topics: topics}).AppendTo(nil) }
	assigned := (&kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{
		{Topic: "new", Partitions: []int32{0, 1, 1, -1}}, {Topic: "no topic", Partitions: []int32{0}},
	}}).AppendTo(nil)
	classic := func(protocolType, state string, subscription, assignment []byte) any {
		return &kmsg.DescribeGroupsResponseGroup{ProtocolType: protocolType, State: state, Members: []kmsg.DescribeGroupsResponseGroupMember{
			{ProtocolMetadata: subscription, MemberAssignment: assignment},
		}}
	}
	// Only the first member has partitions.
	consumer := func(pattern string, topics ...string) any {
		return &kmsg.ConsumerGroupDescribeResponseGroup{Members: []kmsg.ConsumerGroupDescribeResponseGroupMember{
			{SubscribedTopicRegex: new("new.*"), Assignment: kmsg.Assignment{TopicPartitions: []kmsg.AssignmentTopicPartition{{Topic: "new", Partitions: []int32{0, 1}}}}},
			{SubscribedTopicRegex: &pattern, SubscribedTopics: topics},
		}}
	}
	streams := func(subtopologies ...kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology) any {
		return &kmsg.StreamsGroupDescribeResponseGroup{
			Topology: &kmsg.StreamsGroupDescribeResponseGroupTopology{Subtopologies: subtopologies},
			Members: []kmsg.StreamsGroupDescribeResponseGroupMember{
				{Assignment: kmsg.StreamsAssignment{ActiveTasks: []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: []int32{1}}}}},
			},
		}
	}
	first := kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{SubtopologyID: "0", SourceTopics: []string{"new"}}
	second := kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{SubtopologyID: "1", RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "old"}}}
	typo := &kmsg.ConsumerGroupDescribeResponseGroup{Members: []kmsg.ConsumerGroupDescribeResponseGroupMember{{SubscribedTopicRegex: new("nwe.*")}}}
	const unchanged, unknown, readsBoth, hasLeft = "", "unknown", "new-1 unassigned", "new-1 unassigned left"
	for name, c := range map[string]struct {
		group any
		want  string
	}{
		"no members":                   {nil, unchanged},
		"classic":                      {classic("consumer", "Stable", subscribe("new"), assigned), hasLeft},
		"classic, unassigned":          {classic("consumer", "Stable", subscribe("new", "old"), assigned), readsBoth},
		"classic, unreadable":          {classic("consumer", "Stable", []byte{0}, assigned), readsBoth},
		"classic, rebalancing":         {classic("consumer", "PreparingRebalance", nil, assigned), hasLeft},
		"classic, joining":             {classic("consumer", "PreparingRebalance", nil, nil), unchanged},
		"another protocol":             {classic("connect", "Stable", subscribe("new"), assigned), "unknown with offsets"},
		"unreadable assignment":        {classic("consumer", "Stable", subscribe("new"), []byte{0}), unknown},
		"idle member":                  {consumer("new.*"), hasLeft},
		"idle member with a name":      {consumer("", "old"), readsBoth},
		"pattern without partitions":   {consumer("o.*"), readsBoth},
		"pattern that matches a part":  {consumer("ol"), hasLeft},
		"pattern that matches nothing": {typo, unchanged},
		"unreadable pattern":           {consumer("("), readsBoth},
		"streams":                      {streams(first), hasLeft},
		"streams, task without member": {streams(first, second), readsBoth},
		"streams, unknown topology":    {streams(), unknown},
	} {
		g := Description{Group: c.group}.Membership()
		s := lag.SubscriptionOf(g.Readers())
		var words []string // the partitions without an offset, and the state of the topic old
		for _, p := range s.AssignedWithoutOffset([]entity.Offset{{Topic: "new", Offset: 5}, {Topic: "old", Offset: 7}}) {
			words = append(words, fmt.Sprint(p))
		}
		if s.IsUnassigned(entity.PartitionOf("old", 0)) {
			words = append(words, "unassigned")
		}
		if s.HasLeft("old") {
			words = append(words, "left")
		}
		if s.LacksAssignment(false) {
			words = append(words, unknown)
		} else if s.LacksAssignment(true) {
			words = append(words, "unknown with offsets")
		}
		if got := strings.Join(words, " "); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
