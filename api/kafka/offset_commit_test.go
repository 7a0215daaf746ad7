package kafka

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/history"
)

// showCommit returns a response on one line.
func showCommit(r *kmsg.OffsetCommitResponse) (s string) {
	for _, t := range r.Topics {
		s += t.Topic
		if r.Version >= 10 {
			s += fmt.Sprintf("%x", t.TopicID[:1])
		}
		for _, p := range t.Partitions {
			s += fmt.Sprintf(" %d:%d", p.Partition, p.ErrorCode)
		}
		s += "; "
	}
	return s
}

func TestCommitByVersion(t *testing.T) {
	s := newTestServer(t, replyOK)
	id := s.topic("t")
	for v := int16(2); v <= 10; v++ {
		c := s.client()
		got := do[*kmsg.OffsetCommitResponse](c, v, commitOf(topicOf("t", id, 0, 1)))
		name := "t"
		if v >= 10 {
			name = fmt.Sprintf("%x", id[:1])
		}
		if want := name + " 0:0 1:0; "; showCommit(got) != want {
			t.Errorf("v%d: %s, not %s", v, showCommit(got), want)
		}
		asked := s.coordinator.last().(*group.CommitBy)
		// Only compare values, because the next request overwrites the memory of this one.
		if asked.Group != "g" || asked.MemberID != "m" || asked.Generation != 2 {
			t.Errorf("v%d: asked %+v", v, asked)
		}
		if want := map[bool]int64{true: 99, false: -1}[v <= 4]; asked.RetentionTimeMillis != want {
			t.Errorf("v%d: retention %d", v, asked.RetentionTimeMillis)
		}
		// All partitions are unknown, so the group is not asked.
		before := s.coordinator.count()
		got = do[*kmsg.OffsetCommitResponse](c, v, commitOf(topicOf("none", [16]byte{1}, 0), topicOf("t", id, 7)))
		want := "none 0:3; t 7:3; "
		if v >= 10 {
			want = "01 0:100; " + name + " 7:3; "
		}
		if showCommit(got) != want || s.coordinator.count() != before {
			t.Errorf("v%d: %s, not %s; asked %d more", v, showCommit(got), want, s.coordinator.count()-before)
		}
		if got = do[*kmsg.OffsetCommitResponse](c, v, commitOf()); len(got.Topics) != 0 || s.coordinator.count() != before {
			t.Errorf("v%d: %s to nothing at all", v, showCommit(got))
		}
		// If the request has a topic without partitions, the response contains the topic only if it is unknown.
		got = do[*kmsg.OffsetCommitResponse](c, v, commitOf(topicOf("t", id), topicOf("none", [16]byte{1})))
		want = map[bool]string{true: "01; ", false: "none; "}[v >= 10]
		if showCommit(got) != want || s.coordinator.count() != before {
			t.Errorf("v%d: %s, not %s", v, showCommit(got), want)
		}
		// Some partitions are unknown.
		got = do[*kmsg.OffsetCommitResponse](c, v, commitOf(topicOf("t", id, 7, 1), topicOf("none", [16]byte{1}, 0)))
		want = "t 7:3 1:0; none 0:3; "
		if v >= 10 {
			want = name + " 7:3 1:0; 01 0:100; "
		}
		if showCommit(got) != want {
			t.Errorf("v%d: %s, not %s", v, showCommit(got), want)
		}
		// If the request names a topic twice and a partition was refused, the response has the topic once, with refused
		// partitions first.
		got = do[*kmsg.OffsetCommitResponse](c, v, commitOf(topicOf("t", id, 0, 7), topicOf("t", id, 1, 8)))
		if want = name + " 7:3 8:3 0:0 1:0; "; showCommit(got) != want {
			t.Errorf("v%d: %s, not %s", v, showCommit(got), want)
		}
		got = do[*kmsg.OffsetCommitResponse](c, v, commitOf(topicOf("t", id, 0), topicOf("t", id, 1)))
		if want = name + " 0:0; " + name + " 1:0; "; showCommit(got) != want {
			t.Errorf("v%d: %s, not %s", v, showCommit(got), want)
		}
	}
}

// The history must tell a consumer that has started from one that has reconnected.
func TestCommitShowsEarlierFetch(t *testing.T) {
	s := newTestServer(t, replyOK)
	id := s.topic("t")
	commit := func(c *client) group.Sender {
		do[*kmsg.OffsetCommitResponse](c, 8, commitOf(topicOf("t", id, 0)))
		return *s.coordinator.last().(*group.CommitBy).Sender
	}
	for _, commitsFirst := range []bool{true, false} {
		number := s.srv.accepted.Load() + 1
		c := s.client()
		if commitsFirst {
			if got := commit(c); got != *group.NewSender(got.Actor, number) {
				t.Errorf("before a fetch: %+v", got)
			}
		}
		do[*kmsg.OffsetFetchResponse](c, 7, &kmsg.OffsetFetchRequest{Group: "g"})
		if got := commit(c); got != *group.NewSender(got.Actor, number|history.HasFetched) {
			t.Errorf("after a fetch: %+v", got)
		}
	}
}

func TestCommitErrorsByVersion(t *testing.T) {
	for _, tc := range []struct {
		err  error
		code int16 // the error code that the group returns, if err is nil
		want func(v int16) int16
	}{
		{coordinator.ErrNotCoordinator, 0, func(int16) int16 { return 16 }},
		{coordinator.ErrLoading, 0, func(int16) int16 { return 14 }},
		{nil, kerr.GroupIDNotFound.Code, func(v int16) int16 {
			if v < 9 {
				return kerr.IllegalGeneration.Code
			}
			return kerr.GroupIDNotFound.Code
		}},
		{nil, kerr.UnknownMemberID.Code, func(int16) int16 { return kerr.UnknownMemberID.Code }},
	} {
		s := newTestServer(t, func(req group.Request) (group.Response, error, bool) {
			resp, _, _ := replyOK(req)
			for _, t := range resp.(*kmsg.OffsetCommitResponse).Topics {
				for i := range t.Partitions {
					t.Partitions[i].ErrorCode = tc.code
				}
			}
			return resp, tc.err, true
		})
		id := s.topic("t")
		for v := int16(2); v <= 10; v++ {
			got := do[*kmsg.OffsetCommitResponse](s.client(), v, commitOf(topicOf("t", id, 1, 9), topicOf("none", [16]byte{1}, 0)))
			other := int16(3)
			if v >= 10 {
				other = 100
			}
			if got.Topics[0].Partitions[1].ErrorCode != tc.want(v) || got.Topics[0].Partitions[0].ErrorCode != 3 || got.Topics[1].Partitions[0].ErrorCode != other {
				t.Errorf("v%d of %+v: %s", v, tc, showCommit(got))
			}
			if v >= 10 && got.Topics[0].TopicID != id {
				t.Errorf("v%d: %s", v, showCommit(got))
			}
		}
	}
}

// TestCommitWithoutPartitions sends topics without partitions.
func TestCommitWithoutPartitions(t *testing.T) {
	s := newTestServer(t, replyOK)
	id := s.topic("t")
	c := s.client()
	for v := int16(2); v <= 10; v++ {
		got := do[*kmsg.OffsetCommitResponse](c, v, commitOf(topicOf("t", id), topicOf("t", id), topicOf("t", id)))
		if len(got.Topics) != 0 {
			t.Errorf("v%d: %+v", v, got)
		}
	}
}
