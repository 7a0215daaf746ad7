package kafka

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
)

// countedTopics counts the questions about topic ids.
type countedTopics struct {
	coordinator.Topics
	questions atomic.Int32
}

func (c *countedTopics) Verify(ctx context.Context, names []string) error {
	c.questions.Add(1)
	return c.Topics.Verify(ctx, names)
}

// commitForMany commits an offset for each of several groups, which take turns with the topics. It returns two requests for these
// groups: one for all their offsets, and one that names their topics.
func (s *testServer) commitForMany(groups, topics int) (all, named *kmsg.OffsetFetchRequest) {
	ids := make([][16]byte, topics)
	for i := range ids {
		ids[i] = s.topic(fmt.Sprint("t", i))
	}
	c, all, named := s.client(), &kmsg.OffsetFetchRequest{}, &kmsg.OffsetFetchRequest{}
	for i := range groups {
		name, id := fmt.Sprint("t", i%topics), ids[i%topics]
		commit := &kmsg.OffsetCommitRequest{Group: fmt.Sprint("g", i), Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{topicOf(name, id, 0)}}
		if code := do[*kmsg.OffsetCommitResponse](c, 10, commit).Topics[0].Partitions[0].ErrorCode; code != 0 {
			s.t.Fatal(kerr.ErrorForCode(code))
		}
		g := kmsg.OffsetFetchRequestGroup{Group: commit.Group, MemberEpoch: -1}
		all.Groups = append(all.Groups, g)
		g.Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: name, TopicID: id, Partitions: []int32{0}}}
		named.Groups = append(named.Groups, g)
	}
	return all, named
}

// countOffsets returns the number of topics with an offset, in all groups.
func countOffsets(resp *kmsg.OffsetFetchResponse) (count int) {
	for _, g := range resp.Groups {
		for _, t := range g.Topics {
			if t.Partitions[0].Offset >= 0 {
				count++
			}
		}
	}
	return count
}

func TestFetchForManyGroupsVerifiesTopicsOnce(t *testing.T) {
	const groups = 200
	var topics countedTopics
	s := newNodeServer(t, func(o *Options, node *coordinator.Options) { topics.Topics, node.Topics = o.Upstream.Topics(), &topics })
	all, named := s.commitForMany(groups, 20)
	for _, test := range []struct {
		version   int16
		req       *kmsg.OffsetFetchRequest
		questions int32
	}{{8, all, 1}, {10, all, 1}, {8, named, 1}, {10, named, 0}} {
		topics.questions.Store(0)
		offsets := countOffsets(do[*kmsg.OffsetFetchResponse](s.client(), test.version, test.req))
		if got := topics.questions.Load(); got != test.questions || offsets != groups {
			t.Errorf("version %d, all offsets %t: %d questions and %d offsets, want %d and %d", test.version, test.req == all, got, offsets, test.questions, groups)
		}
	}
}
