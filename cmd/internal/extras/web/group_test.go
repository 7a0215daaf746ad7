package web

import (
	"context"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "github.com/kcoord/kcoord/api/admin/adminpb"
)

// plan answers PlanRestore for a group of the broker that has members.
func plan(_ context.Context, req any) (proto.Message, error) {
	if r := req.(*pb.PlanRestoreRequest); !r.Broker || !r.AllowMembers {
		return nil, status.Error(codes.FailedPrecondition, "the group is in use")
	}
	return &pb.PlanRestoreResponse{Plan: &pb.OffsetsPlan{Changes: []*pb.OffsetChange{{}}}}, nil
}

func TestGroupOffersTheRightCommand(t *testing.T) {
	inBubble(t, func(h *harness) {
		moves := []*pb.OffsetMove{{Topic: "orders", Before: new(int64(1500)), After: new(int64(0))}, {Topic: "orders", Partition: 1, Before: new(int64(1)), After: new(int64(8))}}
		by := &pb.Actor{Principal: "User:bob", ClientId: "tool", ClientHost: "/10.0.0.7"}
		h.answers["PlanRestore"] = plan
		h.answers["DescribeGroups"] = described(&pb.DescribedGroup{State: "Empty"})
		h.answers["ListGroupEvents"] = events(&pb.GroupEvent{AtMs: ago(2 * time.Hour), Kind: "reset", By: by, Changes: moves})
		h.get("/group?id=a").expect(200, "!kcoord offsets")
		h.get("/group?id=-a&range=6h").expect(200,
			"Offsets were reset 2 h ago by tool (User:bob) at 10.0.0.7. 2 partitions: 1,500 records back and 7 records skipped.", "After orders 0 1,500 0 1 1 8",
			"kcoord offsets undo %2Da --percent-encoded", "kcoord offsets restore %2Da --at 1999-12-31T22:00:00.000Z --percent-encoded")

		h.answers["DescribeGroups"] = described(&pb.DescribedGroup{State: "Dead"})
		h.answers["ListGroupEvents"] = events(&pb.GroupEvent{AtMs: ago(9 * day), Kind: "group-expired", Source: new("log")})
		h.get("/group?id=").expect(200, "(empty name)", "The group expired 9 d ago.", "kcoord groups restore ''")
		h.answers["ListGroupEvents"] = events()
		h.get("/group?id=a").expect(http.StatusNotFound, "There is no such group")
		h.answers["ListGroupEvents"] = with(&pb.ListGroupEventsResponse{Warnings: []string{"the first read still runs"}})
		h.get("/group?id=a").expect(200, "The first read still runs", "!no history of it")
	})
}

func TestUndoNeedsAPlan(t *testing.T) {
	inBubble(t, func(h *harness) {
		const command = "kcoord offsets undo a"
		h.answers["DescribeGroups"] = described(&pb.DescribedGroup{State: "Stable"})
		h.answers["ListGroupEvents"] = events(&pb.GroupEvent{AtMs: ago(time.Minute), Kind: "reset"})
		h.answers["PlanRestore"] = failure(codes.FailedPrecondition, "the consumers have gone on")
		r := h.get("/group?id=a")
		r.expect(200, "Offsets were reset", "The consumers have gone on.", "!"+command)
		if strings.Contains(r.html, "callout bad") {
			h.t.Error("the banner is red")
		}
		h.answers["PlanRestore"] = nil
		h.get("/group?id=a").expect(200, "Nothing is left to undo.", "!"+command)
		h.answers["PlanRestore"] = failure(codes.Unavailable, "no broker")
		h.get("/group?id=a").expect(200, "Cannot show the command for an undo: no broker.", "!"+command, "!Nothing is left")
		h.answers["PlanRestore"] = func(context.Context, any) (proto.Message, error) {
			s, _ := status.New(codes.FailedPrecondition, "several changes").WithDetails(&pb.UndoCandidates{})
			return nil, s.Err()
		}
		h.get("/group?id=a").expect(200, command)

		h.answers["PlanRestore"] = plan
		h.answers["ListGroupEvents"] = events(&pb.GroupEvent{AtMs: ago(time.Minute), Kind: "reset", Detail: "undo", Changes: []*pb.OffsetMove{{Before: new(int64), After: new(int64(5))}}})
		h.get("/group?id=a").expect(200, "was undone 1 min ago. 1 partition: 5 records forward.", "!"+command)
	})
}

func TestNoBannerForPossibleWork(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.answers["DescribeGroups"], h.answers["PlanRestore"] = described(&pb.DescribedGroup{State: "Stable"}), plan
		for _, e := range []*pb.GroupEvent{{Kind: "jump", Suspected: new(true)}, {Kind: "reset", Detail: "the broker had newer offsets after a restore"}} {
			e.AtMs, e.Changes = ago(time.Minute), []*pb.OffsetMove{{Before: new(int64), After: new(int64(61))}}
			h.answers["ListGroupEvents"] = events(e)
			h.get("/group?id=a").expect(200, "61 records forward", "!skipped", "!kcoord offsets undo", "!kcoord offsets restore")
		}
	})
}

func TestUndoAppearsOnce(t *testing.T) {
	inBubble(t, func(h *harness) {
		const command = "kcoord offsets undo a"
		h.answers["DescribeGroups"] = described(&pb.DescribedGroup{State: "Stable", Members: []*pb.Member{{}}, Findings: []*pb.Finding{{Kind: "reset", Text: "was reset.", Command: command}}})
		h.answers["ListGroupEvents"] = events(&pb.GroupEvent{AtMs: ago(time.Minute), Kind: "reset"})
		h.answers["PlanRestore"] = plan
		h.get("/group?id=a").expect(200, "The group was reset. "+command, "Stop the group's consumers", "!Offsets were reset")
		h.answers["PlanRestore"] = failure(codes.FailedPrecondition, "the consumers have gone on")
		h.get("/group?id=a").expect(200, "The group was reset.", "The consumers have gone on.", "!"+command)
	})
}

func TestGroupOfTheBroker(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.answers["DescribeGroups"] = func(_ context.Context, req any) (proto.Message, error) {
			g := &pb.DescribedGroup{AtBroker: true, State: "Dead", ErrorCode: 69}
			if req.(*pb.DescribeGroupsRequest).Broker {
				g = &pb.DescribedGroup{
					AtBroker: true, State: "Stable", Type: "classic", Generation: -1, Members: []*pb.Member{{MemberId: "m", ClientId: "pod"}},
					Findings: []*pb.Finding{stuck()}, Blocking: []*pb.BlockingTransaction{{TransactionalId: "x", AtBroker: true}},
				}
			}
			return &pb.DescribeGroupsResponse{Groups: []*pb.DescribedGroup{g}}, nil
		}
		log, member := new("log"), &pb.Actor{MemberId: "m", ClientId: "pod", ClientHost: "/10.0.0.7"}
		rebalance := func(generation int32) *pb.PastRebalance {
			return &pb.PastRebalance{Rebalance: &pb.Rebalance{DurationMs: new(int64)}, Generation: generation, Members: 1, Joined: []string{"m"}}
		}
		h.answers["PlanRestore"] = plan
		h.answers["ListGroupEvents"] = events(
			&pb.GroupEvent{AtMs: ago(5 * time.Minute), Kind: "gap", Source: log, Detail: "the history lacks the time since then"},
			&pb.GroupEvent{AtMs: ago(4 * time.Minute), Kind: "rebalanced", Source: new("poll"), Rebalance: rebalance(-1)},
			&pb.GroupEvent{AtMs: ago(3 * time.Minute), Kind: "rebalanced", Source: log, Member: member, Rebalance: rebalance(7)},
			&pb.GroupEvent{AtMs: ago(2 * time.Minute), Kind: "rewind", Source: log, Member: member},
		)
		h.get("/group?id=a").expect(200, "State Stable stuck Members 1", "Owner broker", "!Generation -1", "!0 ms", "!take", "!by pod",
			"The group is stuck in orders-3. Since Dec 31 23:57:00 UTC, 3 min ago. kcoord txns explain", "for the transaction x.",
			"moved back 2 min ago by an unknown client (while pod at 10.0.0.7 had the partitions).", "kcoord offsets undo a",
			"Generation 7 has 1 member. pod at 10.0.0.7 joined", "The group has 1 member. kcoord saw this in a poll",
			"gap The broker compacted commits before kcoord read them. The history lacks the time since then. Members")
	})
}

// The events come in the order of the log, and the clock has gone back between them.
func TestBannerOfALossAtTheBrokers(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.answers["PlanRestore"] = plan
		h.answers["ListGroupEvents"] = events(
			&pb.GroupEvent{AtMs: ago(time.Minute), Kind: "rewind"},
			&pb.GroupEvent{AtMs: ago(2 * time.Minute), Kind: "reset", Source: new("log"), Detail: "__consumer_offsets has no record of this change"},
		)
		h.get("/group?id=a").expect(200, "Offsets were reset 2 min ago", "!an unknown client")
	})
}

func TestGroupTotals(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.answers["DescribeGroups"] = described(&pb.DescribedGroup{State: "Stable", Offsets: []*pb.PartitionOffset{
			{Topic: "a", Lag: new(int64), LagSeconds: new(float64), LostRecords: new(int64(7))},
			{Topic: "b", Lag: new(int64(3)), ReadDenied: new(true)}, {Topic: "b", Partition: 1, Lag: new(int64(4)), LagSeconds: new(float64)},
			{Topic: "c", Lag: new(int64), LagSeconds: new(float64), Unsubscribed: new(true), UnassignedRecords: new(int64(500))},
		}})
		h.get("/group?id=a").expect(200, "Lag 7 Time behind –", "a 1 partition, lag 0, 0 s behind", "b 2 partitions, lag 7 0", "7 lost", "may not read", "not subscribed", "!beyond",
			"500 unassigned", "Topic c has 500 unread records", "kcoord offsets delete", "--topic c")
		h.answers["DescribeGroups"] = described(&pb.DescribedGroup{State: "Empty", Offsets: []*pb.PartitionOffset{
			{Topic: "a", Lag: new(int64), LagSeconds: new(float64)}, {Topic: "b", Lag: new(int64(-3))},
		}})
		h.get("/group?id=a").expect(200, "Lag – Time behind –", "-3, beyond the end")

		g := &pb.DescribedGroup{State: "Empty", Offsets: []*pb.PartitionOffset{{Topic: "calm", Lag: new(int64(1))}}}
		for p := range int32(30) {
			g.Offsets = append(g.Offsets, &pb.PartitionOffset{Topic: "busy", Partition: p, Lag: new(int64(10))})
		}
		h.answers["DescribeGroups"] = described(g)
		h.get("/group?id=a").expect(200, "Time behind busy 30 300 – calm 1 1 –", "busy 30 partitions, lag 300", "!calm 1 partition")
	})
}

func TestTopicAppearsOnce(t *testing.T) {
	inBubble(t, func(h *harness) {
		g := &pb.DescribedGroup{State: "Empty"}
		for p := range int32(4) {
			g.Offsets = append(g.Offsets, &pb.PartitionOffset{Topic: "long.topic", Partition: p})
		}
		h.answers["DescribeGroups"] = described(g)
		r := h.get("/group?id=a")
		r.expect(200, "Committed offsets long.topic 0 1 2 3")
		if _, table, _ := strings.Cut(r.text(), "Partitions"); strings.Count(table, "long.topic") != 1 {
			h.t.Errorf("the table repeats the topic: %s", table)
		}
	})
}

func TestMovesKeepTheOffsets(t *testing.T) {
	inBubble(t, func(h *harness) {
		before, after := []*pb.OffsetMove{{Topic: "orders", Before: new(int64(11))}}, []*pb.OffsetMove{{Topic: "orders", After: new(int64(11))}}
		h.answers["DescribeGroups"] = described(&pb.DescribedGroup{State: "Empty", Offsets: []*pb.PartitionOffset{{Topic: "orders", Offset: 11}}})
		h.answers["ListGroupEvents"] = events(
			&pb.GroupEvent{AtMs: ago(4 * time.Minute), Kind: "taken", Changes: after},
			&pb.GroupEvent{AtMs: ago(3 * time.Minute), Kind: "given-back", Changes: before, Detail: "the take was undone"},
			&pb.GroupEvent{AtMs: ago(2 * time.Minute), Kind: "taken", Changes: after},
			&pb.GroupEvent{AtMs: ago(time.Minute), Kind: "given-back", Changes: before},
		)
		r := h.get("/group?id=a")
		r.expect(200, "took the group from the broker, with its 1 offset.", "gave the group back to the broker, with its 1 offset.",
			"with the offsets that it has there. Cause: the take was undone.", "!removed", "!added")
		if line := regexp.MustCompile(`class="line[^>]* d="([^"]*)"`).FindStringSubmatch(r.html); line == nil || strings.Count(line[1], "M") != 1 {
			h.t.Errorf("want a line without a gap, got %q", line)
		}
	})
}
