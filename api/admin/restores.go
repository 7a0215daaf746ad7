package admin

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/extras/plans"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/history"
)

// PlanRestores plans a reset of many groups to earlier offsets.
func (h *historyService) PlanRestores(req *adminpb.PlanRestoresRequest, stream grpc.ServerStreamingServer[adminpb.PlanRestoresResponse]) error {
	many := &plans.RestoreMany{Each: *restoreOf(req.GetEach())}
	if req.GetSinceMs() != 0 {
		many.Since = time.UnixMilli(req.GetSinceMs())
	}
	if req.GetUntilMs() != 0 {
		many.Until = time.UnixMilli(req.GetUntilMs())
	}
	for _, text := range req.GetPatterns() {
		if text == "" { // an empty pattern probably comes from an unset shell variable
			return status.Error(codes.InvalidArgument, "the pattern is empty: to select all groups, use --all-groups")
		}
		pattern, err := compilePattern(text)
		if err != nil {
			return err
		}
		many.Patterns = append(many.Patterns, pattern)
	}
	err := h.planner.PlanMany(stream.Context(), many, func(r plans.Report) error { return sendReport(stream, r) })
	if e, is := errors.AsType[*plans.NoMatchError](err); is {
		return status.Errorf(codes.NotFound, "no group matches %q: the pattern is a regular expression, and must match the whole name", req.GetPatterns()[e.Pattern])
	}
	return err
}

// sendReport sends each plan in its own message, because one plan can fill a message.
func sendReport(stream grpc.ServerStreamingServer[adminpb.PlanRestoresResponse], r plans.Report) error {
	for _, g := range r.Groups {
		m := &adminpb.GroupRestore{Group: validText(g.Group), Refusal: validText(status.Convert(g.Refusal).Message())}
		switch {
		case g.Plan == nil:
		case m.Group != g.Group:
			m.Refusal = "its id is not UTF-8, so use Kafka's tools on it"
		default:
			m.Plan, m.Warnings = planMessage(&g.Plan.Plan), validTexts(g.Plan.Warnings)
		}
		if err := stream.Send(&adminpb.PlanRestoresResponse{Groups: []*adminpb.GroupRestore{m}}); err != nil {
			return err
		}
	}
	return stream.Send(&adminpb.PlanRestoresResponse{
		Step: r.Step, Done: int32(r.Done), Total: int32(r.Total),
		Reverses: batchMessages(r.Reverses), Candidates: batchMessages(r.Candidates), Warnings: validTexts(r.Warnings),
	})
}

func batchMessages(batches []*restore.Batch) (all []*adminpb.ChangeBatch) {
	const mostNamed = 3
	for _, b := range batches {
		ids := b.Groups()
		all = append(all, &adminpb.ChangeBatch{
			First: groupEvent(b.Changes[0].Event), LastMs: b.Last().UnixMilli(), Total: int32(len(ids)), Groups: validTexts(ids[:min(len(ids), mostNamed)]),
		})
	}
	return all
}

// authorOf returns the client of a gRPC call, like actorOf. If the call is part of a command that changes many groups, the result
// also identifies that command.
func authorOf(ctx context.Context, c *adminpb.Command) history.Actor {
	by := actorOf(ctx)
	by.Command = history.Command{ID: c.GetId(), Groups: c.GetGroups()}
	return by
}
