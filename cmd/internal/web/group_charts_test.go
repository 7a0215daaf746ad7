package web

import (
	"fmt"
	"strings"
	"testing"

	pb "github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/web/chart"
)

var hundred = chart.Axis{From: 0, To: 100}

func TestOffsetLines(t *testing.T) {
	event := func(at int64, kind string, partitions int32, before, after *int64) *pb.GroupEvent {
		e := &pb.GroupEvent{AtMs: at, Kind: kind}
		for p := range partitions {
			e.Changes = append(e.Changes, &pb.OffsetMove{Topic: "t", Partition: p, Before: before, After: after})
		}
		return e
	}
	n := func(n int64) *int64 { return &n }
	for want, events := range map[string][]*pb.GroupEvent{
		"t 0: 10=5 20=9 20=0 30=2 40=3 40=gap 100=gap": {
			event(10, "progress", 1, nil, n(5)), event(20, "reset", 1, n(9), n(0)), event(30, "progress", 1, nil, n(2)), event(40, "group-deleted", 1, n(3), nil),
		},
		"t 0: 10=gap 10=4 100=4": {event(10, "reset", 1, nil, n(4))},
		"t, sum of 10 partitions: 10=19 20=20 30=20 30=16 100=16": {
			event(10, "progress", 1, nil, n(1)), event(20, "progress", 10, nil, n(2)), event(30, "rewind", 2, n(2), n(0)),
		},
	} {
		var got strings.Builder
		for _, line := range (&groupView{view: &view{}}).offsetLines(hundred, events) {
			got.WriteString(line.Name + ":")
			for _, p := range line.Points {
				if p.IsGap {
					fmt.Fprintf(&got, " %d=gap", p.At)
				} else {
					fmt.Fprintf(&got, " %d=%d", p.At, p.Value)
				}
			}
		}
		if got.String() != want {
			t.Errorf("got %s, want %s", &got, want)
		}
	}
}

func TestLanes(t *testing.T) {
	rebalance := func(at int64, generation, members int32, joined, left string) *pb.GroupEvent {
		return &pb.GroupEvent{AtMs: at, Rebalance: &pb.PastRebalance{Generation: generation, Members: members, Joined: strings.Fields(joined), Left: strings.Fields(left)}}
	}
	for _, c := range []struct {
		name, members string
		events        []*pb.GroupEvent
		want          string
	}{
		{"no rebalance", "a", nil, "a 0-100"},
		{"one replaces another", "a c", []*pb.GroupEvent{rebalance(30, 5, 3, "c", ""), rebalance(60, 6, 2, "", "b")}, "a 0-100 c 30-100 b 0-60"},
		{"a member returns", "a", []*pb.GroupEvent{rebalance(30, 5, 0, "", "a"), rebalance(60, 6, 1, "a", "")}, "a 60-100 0-30"},
		{"a cut list", "a b", []*pb.GroupEvent{rebalance(30, 5, 0, "", ""), rebalance(60, 6, 2, "a", "")}, "a 60-100 b 60-100"},
		{"a running rebalance", "a b", []*pb.GroupEvent{rebalance(30, 2, 1, "a", "")}, "a 30-100 b 80-100"},
		{"a cut list in a new group", "a b", []*pb.GroupEvent{rebalance(60, 1, 2, "a", "")}, "a 60-100 b 60-100"},
	} {
		g := &groupView{Group: &pb.DescribedGroup{Rebalance: &pb.Rebalance{BeganMs: 80}}}
		for id := range strings.FieldsSeq(c.members) {
			g.Group.Members = append(g.Group.Members, &pb.Member{MemberId: id})
		}
		var got []string
		for _, l := range g.lanes(hundred, c.events) {
			got = append(got, l.Member)
			for _, b := range l.Bars {
				got = append(got, fmt.Sprintf("%.0f-%.0f", b.X, b.X+b.Width))
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %v, want %s", c.name, got, c.want)
		}
	}
}
