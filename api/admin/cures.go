package admin

import (
	"context"
	"slices"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/extras/lags"
	"github.com/kcoord/kcoord/api/admin/internal/extras/plans"
	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/coordinator/group"
)

type cures struct {
	adminpb.UnimplementedCuresServer
	planner     *plans.Planner
	logs        *lags.Logs // may be nil
	log         zerolog.Logger
	watchesOnly bool
}

// PlanCure returns the changes after which kcoord stops refusing a group's transactional commits.
func (c *cures) PlanCure(ctx context.Context, req *adminpb.PlanCureRequest) (*adminpb.CurePlan, error) {
	if c.watchesOnly {
		return nil, errSeesNoCommits
	}
	cure := &plans.Cure{Group: req.GetGroup(), Choice: plans.Choice(req.GetChoice()), Partitions: selectionOf(req.GetPartitions()), Start: plans.ToEarliest}
	if at, hasTime := req.GetStart().(*adminpb.PlanCureRequest_Timestamp); hasTime {
		cure.Start, cure.Time = plans.ToTime, at.Timestamp
	} else if req.GetLatest() {
		cure.Start = plans.ToLatest
	}
	plan, err := c.planner.PlanCure(ctx, cure)
	if err != nil {
		return nil, planStatus(err)
	}
	return &adminpb.CurePlan{
		Group: plan.Group, Changes: planMessage(&plan.Plan).GetChanges(), Refusals: plan.Refusals, NeedsChoice: plan.NeedsChoice,
		TransactionalIds: validTexts(plan.TransactionalIDs), Warnings: validTexts(plan.Warnings), NextSteps: validTexts(plan.NextSteps),
	}, nil
}

// ApplyCure makes kcoord accept a group's transactional commits again. It first fences the producers whose commits were refused,
// and sets the offsets of the plan.
func (c *cures) ApplyCure(ctx context.Context, req *adminpb.CurePlan) (*adminpb.ApplyCureResponse, error) {
	offsets := planOf(&adminpb.OffsetsPlan{Group: req.GetGroup(), Changes: req.GetChanges()})
	plan := &plans.CurePlan{Plan: *offsets, Refusals: req.GetRefusals(), NeedsChoice: req.GetNeedsChoice()}
	applied, err := c.planner.ApplyCure(ctx, plan, actorOf(ctx), caller(ctx))
	for _, id := range applied.Fenced {
		audit.Line(c.log, "cure").Str("group", plan.Group).Str("transactionalId", id).EmbedObject(auditCaller(ctx)).Msg("fenced a refused producer")
	}
	moved := slices.DeleteFunc(applied.Changes, func(change group.OffsetChange) bool { return change.New == change.Expected })
	audit.Offsets(c.log, auditCaller(ctx), plan.Group, moved, "changed offsets for a cure")
	if err != nil {
		return nil, planStatus(err)
	}
	audit.Line(c.log, "cure").Str("group", plan.Group).Int64("refusals", plan.Refusals).EmbedObject(auditCaller(ctx)).Msg("ended the refusals of a group")
	resp := &adminpb.ApplyCureResponse{}
	if applied.NeedsMirror {
		resp.MirrorProblem = errorText(c.planner.Inspector.AwaitMirror(ctx, plan.Group))
	}
	return resp, nil
}
