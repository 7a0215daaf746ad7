package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
)

func TestFetchByVersion(t *testing.T) {
	s := newTestServer(t, replyOK)
	id := s.topic("t")
	for v := int16(1); v <= 10; v++ {
		got := do[*kmsg.OffsetFetchResponse](s.client(), v, fetchOf(v, id, "g"))
		asked := s.coordinator.last().(group.Fetch)
		if asked.Group != "g" || asked.RequireStable != (v >= 7) || len(asked.Topics) != 1 || asked.Topics[0].Topic != "t" {
			t.Errorf("v%d: asked %+v", v, asked.OffsetFetchRequestGroup)
		}
		if v < 8 {
			p := got.Topics[0].Partitions[1]
			epoch := int32(3)
			if v < 5 {
				epoch = -1
			}
			if got.Topics[0].Topic != "t" || p.Partition != 1 || p.Offset != 7 || p.LeaderEpoch != epoch || len(got.Groups) != 0 {
				t.Errorf("v%d: %+v", v, got)
			}
			continue
		}
		g := got.Groups[0]
		if g.Group != "g" || g.Topics[0].Partitions[1].Offset != 7 || (g.Topics[0].Topic == "t") != (v < 10) {
			t.Errorf("v%d: %+v", v, g)
		}
		if v >= 10 {
			p := g.Topics[1].Partitions[0]
			if g.Topics[0].TopicID != id || p.ErrorCode != 100 || p.Offset != -1 || p.Partition != 4 || *p.Metadata != "" {
				t.Errorf("v%d: %+v", v, g)
			}
		}
	}
}

func TestFetchErrorsByVersion(t *testing.T) {
	s := newTestServer(t, always(nil, access.GroupDescribe.Denial()))
	id := s.topic("t")
	for v := int16(1); v <= 10; v++ {
		got := do[*kmsg.OffsetFetchResponse](s.client(), v, fetchOf(v, id, "g"))
		switch {
		case v == 1:
			for i, p := range got.Topics[0].Partitions {
				if p.ErrorCode != 30 || p.Offset != -1 || p.Partition != int32(i) {
					t.Errorf("v1: %+v", p)
				}
			}
		case v < 8:
			if got.ErrorCode != 30 || len(got.Topics) != 0 {
				t.Errorf("v%d: %+v", v, got)
			}
		default:
			if got.ErrorCode != 0 || got.Groups[0].ErrorCode != 30 || got.Groups[0].Group != "g" {
				t.Errorf("v%d: %+v", v, got)
			}
		}
	}
}

// TestFetchAllAndSeveral asks for all topics of several groups.
func TestFetchAllAndSeveral(t *testing.T) {
	s := newTestServer(t, func(req group.Request) (group.Response, error, bool) {
		f := req.(group.Fetch)
		if f.Group == "bad" {
			return nil, coordinator.ErrNotCoordinator, true
		}
		out := kmsg.NewOffsetFetchResponseGroup()
		if f.Topics == nil {
			out.Topics = []kmsg.OffsetFetchResponseGroupTopic{{Topic: "t"}, {Topic: "deleted"}}
		}
		return &out, nil, true
	})
	id := s.topic("t")
	for v := int16(1); v <= 10; v++ {
		req := kmsg.NewPtrOffsetFetchRequest()
		req.Topics = nil
		for _, g := range []string{"a", "bad", "b"} {
			req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: g, MemberEpoch: -1})
		}
		got := do[*kmsg.OffsetFetchResponse](s.client(), v, req)
		switch {
		case v < 2:
			if len(got.Topics) != 0 {
				t.Errorf("v%d: %+v", v, got)
			}
		case v < 8:
			if len(got.Topics) != 2 {
				t.Errorf("v%d: %+v", v, got)
			}
		case v < 10:
			if len(got.Groups) != 3 || got.Groups[1].ErrorCode != 16 || got.Groups[2].Group != "b" || len(got.Groups[0].Topics) != 2 {
				t.Errorf("v%d: %+v", v, got)
			}
		default: // topics without an id do not exist
			if len(got.Groups) != 3 || len(got.Groups[2].Topics) != 1 || got.Groups[2].Topics[0].TopicID != id {
				t.Errorf("v%d: %+v", v, got)
			}
		}
	}
}

// A request for several groups comes from a tool, so it gets the offsets for which consumers must wait.
func TestToolsFetchOffsetsOfRefusedGroup(t *testing.T) {
	s := newNodeServer(t, func(o *Options, _ *coordinator.Options) { o.fetchWait = 1 })
	s.topic("t")
	c := s.client()
	p := begin(c, "x")
	do[*kmsg.TxnOffsetCommitResponse](c, 5, &kmsg.TxnOffsetCommitRequest{
		TransactionalID: "x", ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, Group: "g", Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: make([]kmsg.TxnOffsetCommitRequestTopicPartition, 1)}},
	})
	req := &kmsg.OffsetFetchRequest{}
	for _, want := range []int16{kerr.CoordinatorLoadInProgress.Code, 0} {
		req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{
			Group: string(rune('g' + len(req.Groups))), Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", Partitions: []int32{0}}},
		})
		if got := do[*kmsg.OffsetFetchResponse](c, 8, req).Groups[0].ErrorCode; got != want {
			t.Errorf("a request for %d groups gets the code %d, want %d", len(req.Groups), got, want)
		}
	}
}

// TestFetchByNameIgnoresDeletedTopic checks that the group gets the ids of known topics, even if clients send only
// names. The group needs the ids to ignore offsets of a deleted topic of the same name
// (coordinator/group/testdata/topic_ids.txt).
func TestFetchByNameIgnoresDeletedTopic(t *testing.T) {
	s := newTestServer(t, replyOK)
	id := s.topic("t")
	c := s.client()
	do[*kmsg.OffsetCommitResponse](c, 9, commitOf(topicOf("t", [16]byte{}, 0))) // adds the topic to the local view
	for v := int16(1); v < 10; v++ {
		req := fetchOf(v, [16]byte{}, "g")
		unknown := "unknown"
		req.Topics = append(req.Topics, kmsg.OffsetFetchRequestTopic{Topic: unknown, Partitions: []int32{0}})
		req.Groups[0].Topics = append(req.Groups[0].Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: unknown, Partitions: []int32{0}})
		do[*kmsg.OffsetFetchResponse](c, v, req)
		asked := s.coordinator.last().(group.Fetch)
		if asked.Topics[0].TopicID != id || asked.Topics[1].TopicID != ([16]byte{}) {
			t.Errorf("v%d: the group was asked for %+v", v, asked.Topics)
		}
	}
}
