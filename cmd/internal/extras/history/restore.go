package history

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/text/table"
)

// restoreFlags are the flags of the commands that bring offsets back.
type restoreFlags struct {
	Topic []string `sep:"none" placeholder:"TOPIC[:P,P]" help:"Change only this topic, optionally with partitions. May be repeated."`
	Force bool     `help:"Make the plan even if the old offsets may be wrong, for example because the topic was created again. Consumers may then skip records. Without this flag, kcoord refuses such a plan and says why."`
	cli.ChangeFlags
}

// Undo is kcoord offsets undo.
type Undo struct {
	groupFlags
	restoreFlags
	Event string `xor:"time" placeholder:"TIME" help:"Reverse the change at this time, as kcoord offsets history prints it. The default is the latest change."`
	Since string `xor:"time" placeholder:"TIME" help:"For many groups: reverse all changes from this time on, for example 2026-09-01T12:00:00Z, or 2h for two hours ago."`
	Until string `placeholder:"TIME" help:"With --since: reverse only the changes up to this time."`
}

// Run reverses a change of offsets.
func (u *Undo) Run(ctx context.Context, a *cli.AdminFlags) error {
	event, eventErr := optionalTime("--event", u.Event)
	since, sinceErr := optionalTime("--since", u.Since)
	until, untilErr := optionalTime("--until", u.Until)
	switch err := cmp.Or(u.check(), eventErr, sinceErr, untilErr); {
	case err != nil:
		return err
	case until != 0 && (since == 0 || since > until):
		return usererror.Errorf("--until needs --since with an earlier time")
	case since != 0 && u.Group != nil:
		return usererror.Errorf("--since needs --all-groups or --pattern: for one group, choose the change with --event")
	}
	req := &adminpb.PlanRestoreRequest{Target: &adminpb.PlanRestoreRequest_Undo{Undo: true}}
	if event != 0 {
		req.Target = &adminpb.PlanRestoreRequest_UndoEventMs{UndoEventMs: event}
	}
	if u.Group != nil {
		return u.restore(ctx, a, *u.Group, req)
	}
	return u.restoreMany(ctx, a, &adminpb.PlanRestoresRequest{Each: req, Patterns: u.Pattern, SinceMs: since, UntilMs: until})
}

// optionalTime returns 0 for an empty value.
func optionalTime(flag, value string) (millis int64, _ error) {
	if value == "" {
		return 0, nil
	}
	return cli.ParsePast(flag, value, time.Now())
}

// RestoreOffsets is kcoord offsets restore.
type RestoreOffsets struct {
	At string `required:"" placeholder:"TIME" help:"Restore the last known offsets before this time, for example 2026-09-01T12:00:00Z, or 2h for two hours ago. The default time zone is UTC."`
	groupFlags
	restoreFlags
}

// Run restores the offsets of an earlier time.
func (r *RestoreOffsets) Run(ctx context.Context, a *cli.AdminFlags) error {
	at, err := cli.ParsePast("--at", r.At, time.Now())
	if err := cmp.Or(r.check(), err); err != nil {
		return err
	}
	req := &adminpb.PlanRestoreRequest{Target: &adminpb.PlanRestoreRequest_AtMs{AtMs: at}}
	if r.Group != nil {
		return r.restore(ctx, a, *r.Group, req)
	}
	return r.restoreMany(ctx, a, &adminpb.PlanRestoresRequest{Each: req, Patterns: r.Pattern})
}

// RestoreGroup is kcoord groups restore.
type RestoreGroup struct {
	Group string `arg:"" help:"Group id."`
	restoreFlags
}

// Run restores the offsets of a deleted or expired group.
func (r *RestoreGroup) Run(ctx context.Context, a *cli.AdminFlags) error {
	return r.restore(ctx, a, r.Group, &adminpb.PlanRestoreRequest{Target: &adminpb.PlanRestoreRequest_Deleted{Deleted: true}})
}

// complete copies the values of the flags into a request.
func (f *restoreFlags) complete(req *adminpb.PlanRestoreRequest) (err error) {
	req.AllowMembers, req.Broker, req.Force, req.NowMs = f.DryRun, true, f.Force, time.Now().UnixMilli()
	req.Partitions, err = cli.ParseTopics(f.Topic)
	return err
}

// restore prints a plan with its warnings, and applies it if the user confirms. In a machine-readable format, it prints only the
// plan, so that kcoord offsets apply can read it.
func (f *restoreFlags) restore(ctx context.Context, a *cli.AdminFlags, group string, req *adminpb.PlanRestoreRequest) error {
	req.Group = group
	if err := f.complete(req); err != nil {
		return err
	}
	var resp *adminpb.PlanRestoreResponse
	err := a.CallAPI(ctx, func(ctx context.Context, api cli.API) (err error) {
		resp, err = api.PlanRestore(ctx, req)
		return cmp.Or(printCandidates(a, err), err)
	})
	if e := resp.GetReverses(); e != nil {
		err = a.PrintNote(formatReversed(e))
	} else if err == nil && req.GetAtMs() != 0 {
		err = a.PrintNote(fmt.Sprintf("This restores the offsets of %s or earlier.", cli.FormatTime(req.GetAtMs())))
	}
	if err != nil {
		return err
	}
	if err := cli.PrintPlan(a, resp.GetPlan()); err != nil {
		return err
	}
	if err := warn(resp.GetWarnings()...); err != nil {
		return err
	}
	return cli.ApplyIfConfirmed(ctx, a, &f.ChangeFlags, resp.GetPlan())
}

// printCandidates lists the changes of offsets that an error carries, if any. kcoord attaches them when it refuses to choose
// among several changes.
func printCandidates(a *cli.AdminFlags, refusal error) error {
	for _, detail := range status.Convert(refusal).Details() {
		candidates, is := detail.(*adminpb.UndoCandidates)
		if !is {
			continue
		}
		t := newEventTable()
		for i, e := range candidates.GetEvents() {
			addRows(t, &adminpb.GroupEvent{AtMs: e.GetAtMs(), Kind: e.GetKind(), Detail: e.GetDetail(), By: e.GetBy(), Source: e.Source, Member: e.GetMember(), Changes: e.GetChanges()})
			if more := int(candidates.GetPartitions()[i]) - len(e.GetChanges()); more > 0 {
				t.Row("", "", fmt.Sprintf("and %d more", more), "", "", "", "")
			}
		}
		return a.Print(candidates, t, "")
	}
	return nil
}

func formatReversed(e *adminpb.GroupEvent) string {
	text := formatKind(&adminpb.GroupEvent{Kind: e.GetKind(), Detail: e.GetDetail()}) + formatBy(e)
	if originOf(e) == history.NewerAtBroker {
		text = "kcoord continued from the broker's newer offsets after a restore"
	}
	if e.GetCount() > 1 {
		text += fmt.Sprintf(", in %d requests", e.GetCount())
	}
	return fmt.Sprintf("This reverses the event of %s: %s.", cli.FormatTime(e.GetAtMs()), table.Plain(text))
}
