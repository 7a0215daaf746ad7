package groups

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

// TestGroupChanges checks the text for a group that rebalances, is interrupted, and changes without a rebalance.
func TestGroupChanges(t *testing.T) {
	member := func(id string, partitions ...int32) *adminpb.Member {
		m := &adminpb.Member{MemberId: id, ClientHost: "/10.0.0.7"}
		if partitions != nil {
			m.Assignment = []*adminpb.TopicPartitions{{Topic: "orders", Partitions: partitions}}
		} else {
			m.RawAssignment = make([]byte, 10) // an assignment without topics
		}
		return m
	}
	group := func(state string, generation int32, r *adminpb.Rebalance, members ...*adminpb.Member) *adminpb.DescribedGroup {
		return &adminpb.DescribedGroup{Group: "g", State: state, Generation: generation, Rebalance: r, Members: members}
	}
	rebalance := func(cause, member string, began, took int64) *adminpb.Rebalance {
		r := &adminpb.Rebalance{Cause: cause, MemberId: member, ClientHost: "/10.0.0.7", BeganMs: began}
		if took >= 0 {
			r.DurationMs = new(took)
		}
		return r
	}
	joined := rebalance("a member joined", "b", 1000, 500)
	joined.LateMembers = 1
	left := rebalance("a member left", "b", 5000, 1200)
	left.Reason = "poll\x1btimeout"
	var many []*adminpb.Member
	for i := range 22 {
		many = append(many, member(string(rune('c'+i)), int32(i)))
	}
	var changes groupChanges
	var got strings.Builder
	for _, g := range []*adminpb.DescribedGroup{
		group("Stable", 1, nil, member("a", 0, 1), member("z", 2)),
		group("PreparingRebalance", 1, rebalance("a member joined", "b", 1000, -1), member("a", 0, 1), member("z", 2), member("b")),
		group("CompletingRebalance", 2, rebalance("a member joined", "b", 1000, -1), member("a"), member("b")),
		group("Stable", 2, joined, member("a", 0, 1, 2), member("b")),
		group("PreparingRebalance", 2, rebalance("a member joined", "c", 4000, -1), member("a", 0, 1, 2)),
		group("PreparingRebalance", 3, rebalance("a member left", "b", 5000, -1), member("a", 0, 1, 2)),
		group("Stable", 4, left, member("a", 0, 1, 2)),
		group("Stable", 4, left, member("a", 0, 1, 2)),
		group("Stable", 4, left, member("a2", 0, 1, 2)), // a static member returned
		group("Stable", 5, rebalance("a member joined", "c", 9000, 0), many...),
	} {
		got.WriteString(changes.next(g, time.UnixMilli(0)))
	}
	want := `1970-01-01T00:00:00.000Z  g: Stable, generation 1, members: 2
1970-01-01T00:00:01.500Z  generation 2 after 500ms: a member joined: b at /10.0.0.7; removed 1 member that did not join in time
  left     z  had orders 2
  joined   b  none
  changed  a  orders 0-2, had orders 0-1
1970-01-01T00:00:05.000Z  interrupted after 1s: a member joined: c at /10.0.0.7
1970-01-01T00:00:06.200Z  generation 4 after 1.2s: a member left: b at /10.0.0.7 (poll\x1btimeout)
  left     b  had none
1970-01-01T00:00:00.000Z  Stable, generation 4, members: 1
  left     a  had orders 0-2
  joined   a2  orders 0-2
1970-01-01T00:00:09.000Z  generation 5 after 0s: a member joined: c at /10.0.0.7
  left     a2  had orders 0-2
`
	for i := range 19 {
		want += fmt.Sprintf("  joined   %c  orders %d\n", 'c'+i, i)
	}
	want += "  and 3 other members\n"
	if got.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", got.String(), want)
	}

	// The first description shows a group that already rebalances. Its members must not be shown as new after the
	// rebalance.
	changes = groupChanges{}
	changes.next(group("PreparingRebalance", 1, rebalance("a member left", "b", 5000, -1), member("a", 0)), time.UnixMilli(0))
	text := changes.next(group("Stable", 2, left, member("a", 0, 1)), time.UnixMilli(0))
	if !strings.HasSuffix(text, "\n  changed  a  orders 0-1, had orders 0\n") {
		t.Errorf("after a rebalance that was running at the start: got %q", text)
	}
}

// TestMissedRebalances checks that the history fills only the gaps between two descriptions.
func TestMissedRebalances(t *testing.T) {
	var past []*adminpb.GroupEvent
	changes := groupChanges{past: 1, recall: func(_ int64, limit int32) []*adminpb.GroupEvent { return past[max(len(past)-int(limit), 0):] }}
	var got string
	for _, generation := range []int32{2, 3, 6, 6} {
		for n := int32(len(past)) + 1; n <= generation; n++ {
			past = append(past, &adminpb.GroupEvent{Rebalance: &adminpb.PastRebalance{Generation: n}})
		}
		r := &adminpb.Rebalance{BeganMs: 10 * int64(generation), DurationMs: proto.Int64(0)}
		g := &adminpb.DescribedGroup{State: "Stable", Generation: generation, Rebalance: r}
		for line := range strings.Lines(changes.missed(g) + changes.next(g, time.UnixMilli(0))) {
			if words := strings.Fields(line); len(words) > 2 && words[1] == "generation" {
				got += words[2]
			}
		}
	}
	if got != "23456" {
		t.Errorf("the printed generations are %s", got)
	}
}

// leaders is an admin API whose streams each have some descriptions, and then lose their leader.
type leaders struct {
	adminpb.GroupsClient
	grpc.ClientStream
	terms [][]*adminpb.DescribedGroup
}

func (l *leaders) WatchGroup(context.Context, *adminpb.WatchGroupRequest, ...grpc.CallOption) (grpc.ServerStreamingClient[adminpb.DescribedGroup], error) {
	return l, nil
}

func (l *leaders) Recv() (g *adminpb.DescribedGroup, _ error) {
	if len(l.terms[0]) == 0 {
		l.terms = l.terms[1:]
		return nil, status.Error(codes.Unavailable, "the quorum's leader changed or failed during the call: check whether the call took effect before you try again")
	}
	g, l.terms[0] = l.terms[0][0], l.terms[0][1:]
	return g, nil
}

// A script may wait for the second description of groups watch -o json.
func TestFailoverIsNoChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		described := func(generation int32, began int64) *adminpb.DescribedGroup {
			return &adminpb.DescribedGroup{Generation: generation, Rebalance: &adminpb.Rebalance{BeganMs: began}}
		}
		s := watchStream{api: cli.API{GroupsClient: &leaders{terms: [][]*adminpb.DescribedGroup{
			{described(1, 10)}, {described(1, 11), described(2, 20)}, {described(3, 30)},
		}}}}
		for want := int32(1); want <= 3; want++ {
			if g, err := s.receive(t.Context()); g.GetGeneration() != want {
				t.Fatalf("%v, %v, not generation %d", g, err, want)
			}
		}
	})
}
