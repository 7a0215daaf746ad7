package web

import (
	"fmt"
	"strings"
	"testing"
	"time"

	pb "github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/extras/web/chart"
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

const uuid = "-0a1b2c3d-0000-4000-8000-0123456789ab"

func TestLanes(t *testing.T) {
	ids := func(clients string) (members []string) {
		for client := range strings.FieldsSeq(clients) {
			members = append(members, client+uuid)
		}
		return members
	}
	rebalance := func(at int64, generation, members int32, joined, left string) *pb.GroupEvent {
		return &pb.GroupEvent{AtMs: at, Rebalance: &pb.PastRebalance{Generation: generation, Members: members, Joined: ids(joined), Left: ids(left)}}
	}
	for _, c := range []struct {
		name, members string
		events        []*pb.GroupEvent
		want          string
	}{
		{"no rebalance", "a", nil, "a 0-100"},
		{"one replaces another", "a c", []*pb.GroupEvent{rebalance(30, 5, 3, "c", ""), rebalance(60, 6, 2, "", "b")}, "a 0-100 c 30-100 b 0-60"},
		{"a member returns", "a", []*pb.GroupEvent{rebalance(30, 5, 0, "", "a"), rebalance(60, 6, 1, "a", "")}, "a 0-30 60-100"},
		{"a cut list", "a b", []*pb.GroupEvent{rebalance(30, 5, 0, "", ""), rebalance(60, 6, 2, "a", "")}, "a 60-100 b 60-100"},
		{"a running rebalance", "a b", []*pb.GroupEvent{rebalance(30, 2, 1, "a", "")}, "a 30-100 b 80-100"},
		{"an unknown generation", "a b", []*pb.GroupEvent{rebalance(60, -1, 2, "a", "")}, "a 60-100 b 0-100"},
		{"a cut list in a new group", "a b", []*pb.GroupEvent{rebalance(60, 1, 2, "a", "")}, "a 60-100 b 60-100"},
	} {
		g := &groupView{Group: &pb.DescribedGroup{Rebalance: &pb.Rebalance{BeganMs: 80}}}
		for id := range strings.FieldsSeq(c.members) {
			g.Group.Members = append(g.Group.Members, &pb.Member{MemberId: id + uuid})
		}
		var got []string
		for _, l := range g.lanes(hundred, c.events) {
			got = append(got, l.Client)
			for _, b := range l.Bars {
				got = append(got, fmt.Sprintf("%.0f-%.0f", b.X, b.X+b.Width))
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %v, want %s", c.name, got, c.want)
		}
	}
}

func TestOneLaneForEachClient(t *testing.T) {
	inBubble(t, func(h *harness) {
		id := func(prefix string, n int) string { return fmt.Sprintf("%s%s%02d", prefix, uuid[:len(uuid)-2], n) }
		all := []*pb.GroupEvent{{
			AtMs: ago(time.Hour / 2), Kind: "rebalanced", Member: &pb.Actor{MemberId: "random", ClientId: "modern"},
			Rebalance: &pb.PastRebalance{Generation: 9, Members: 9, Left: []string{"random", "nameless", id("instance", 0)}},
		}}
		for i := range 31 {
			all = append(all, &pb.GroupEvent{AtMs: ago(time.Duration(31-i) * 10 * time.Second), Kind: "rebalanced", Rebalance: &pb.PastRebalance{
				Rebalance: &pb.Rebalance{Cause: "a member joined"}, Generation: 10, Members: 9, Joined: []string{id("flaky", i+1)}, Left: []string{id("flaky", i)},
			}})
		}
		h.answers["ListGroupEvents"] = events(all...)
		h.answers["DescribeGroups"] = described(&pb.DescribedGroup{State: "Stable", Members: []*pb.Member{
			{MemberId: id("flaky", 31), ClientId: "flaky"}, {MemberId: id("instance", 1), ClientId: "static"}, {MemberId: "x", ClientId: "static"},
		}})
		r := h.get("/group?id=a")
		r.expect(200, "flaky 1 member, joined 31 times", "static 2 members", "modern left", "unknown client id left")
		if lanes, labels := strings.Count(r.html, `aria-label="In the group`), strings.Count(r.html, `class="label`); lanes != 4 || labels != 0 {
			h.t.Errorf("%d lanes and %d labels, want 4 and 0", lanes, labels)
		}
	})
}
