package web

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/model/history"
)

// undo is the latest change of a group's offsets, and how to reverse it.
type undo struct {
	event
	RestoresGroup bool   // the group is gone, and the command brings it back
	Command       string // "" unless the admin API has a plan for it
	Refusal       string // why there is nothing to undo; may be empty
}

// loadUndo asks for the plan of the command that reverses a change.
func (g *groupView) loadUndo(ctx context.Context, change event) *undo {
	u := &undo{event: change, RestoresGroup: g.IsGone() && change.EndsGroup()}
	if change.origin() == history.Undone { // undoing an undo would repeat the original mistake
		return u
	}
	req := &adminpb.PlanRestoreRequest{Group: g.ID, Broker: true, AllowMembers: true, Target: &adminpb.PlanRestoreRequest_Undo{Undo: true}}
	command := g.undoCommand()
	if u.RestoresGroup {
		req.Target, command = &adminpb.PlanRestoreRequest_Deleted{Deleted: true}, g.Command("kcoord groups restore %s", g.ID)
	}
	plan := func(ctx context.Context, req *adminpb.PlanRestoreRequest, _ ...grpc.CallOption) (*undo, error) {
		planned := *u
		resp, err := g.api.PlanRestore(ctx, req)
		switch s := status.Convert(err); {
		case len(resp.GetPlan().GetChanges()) > 0, slices.ContainsFunc(s.Details(), isCandidates): // an error that lists candidates means that several changes could be undone; the command then shows them
			planned.Command = command
		case err == nil:
			planned.Refusal = "nothing is left to undo"
		case s.Code() == codes.FailedPrecondition, s.Code() == codes.NotFound:
			planned.Refusal = s.Message()
		default:
			return nil, err
		}
		return &planned, nil
	}
	fetch(ctx, g.view, "the command for an undo", &u, plan, req)
	g.calls.Wait()
	return u
}

func (g *groupView) undoCommand() string { return g.Command("kcoord offsets undo %s", g.ID) }

// UndoNote explains the command that undoes a change of offsets.
func (g *groupView) UndoNote() string {
	note := "This command restores the offsets from before. It shows its plan and asks first."
	if len(g.Group.GetMembers()) > 0 {
		note += " Stop the group's consumers before you run it."
	}
	return note
}

// IsUndoInFindings reports whether a finding already offers an undo.
func (g *groupView) IsUndoInFindings() bool {
	return slices.ContainsFunc(g.Findings(), finding.isUndo)
}

func (f finding) isUndo() bool { return strings.HasPrefix(f.Command, "kcoord offsets undo ") }

func isCandidates(detail any) bool {
	_, is := detail.(*adminpb.UndoCandidates)
	return is
}
