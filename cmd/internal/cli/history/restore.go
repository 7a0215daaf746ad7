package history

import (
	"context"
	"fmt"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/history"
	"github.com/kcoord/kcoord/internal/table"
)

// restoreFlags are the flags of the commands that bring offsets back.
type restoreFlags struct {
	Group string   `arg:"" help:"Group id."`
	Topic []string `sep:"none" placeholder:"TOPIC[:P,P]" help:"Change only this topic, optionally with partitions. May be repeated."`
	cli.ChangeFlags
}

// Undo is kcoord offsets undo.
type Undo struct{ restoreFlags }

// Run reverses the latest change of a group's offsets.
func (u *Undo) Run(ctx context.Context, a *cli.AdminFlags) error {
	return u.restore(ctx, a, &adminpb.PlanRestoreRequest{Target: &adminpb.PlanRestoreRequest_Undo{Undo: true}})
}

// RestoreOffsets is kcoord offsets restore.
type RestoreOffsets struct {
	At string `required:"" placeholder:"TIME" help:"Restore the last known offsets before this time, for example 2026-09-01T12:00:00Z, or 2h for two hours ago. The default time zone is UTC."`
	restoreFlags
}

// Run restores the offsets of an earlier time.
func (r *RestoreOffsets) Run(ctx context.Context, a *cli.AdminFlags) error {
	at, err := cli.ParsePast("--at", r.At, time.Now())
	if err != nil {
		return err
	}
	return r.restore(ctx, a, &adminpb.PlanRestoreRequest{Target: &adminpb.PlanRestoreRequest_AtMs{AtMs: at}})
}

// RestoreGroup is kcoord groups restore.
type RestoreGroup struct{ restoreFlags }

// Run restores the offsets of a deleted or expired group.
func (r *RestoreGroup) Run(ctx context.Context, a *cli.AdminFlags) error {
	return r.restore(ctx, a, &adminpb.PlanRestoreRequest{Target: &adminpb.PlanRestoreRequest_Deleted{Deleted: true}})
}

// restore prints a plan with its warnings, and applies it if that is confirmed. As data, it prints only the plan, so that
// kcoord offsets apply can read it.
func (f *restoreFlags) restore(ctx context.Context, a *cli.AdminFlags, req *adminpb.PlanRestoreRequest) (err error) {
	req.Group = f.Group
	if req.Partitions, err = cli.ParseTopics(f.Topic); err != nil {
		return err
	}
	var resp *adminpb.PlanRestoreResponse
	err = a.CallAPI(ctx, func(ctx context.Context, api cli.API) (err error) {
		resp, err = api.PlanRestore(ctx, req)
		return err
	})
	if e := resp.GetReverses(); e != nil {
		err = a.PrintNote(formatReversed(e))
	}
	if err != nil {
		return err
	}
	if err := cli.PrintPlan(a, resp.GetPlan()); err != nil {
		return err
	}
	for _, warning := range resp.GetWarnings() {
		if err := warn(warning); err != nil {
			return err
		}
	}
	return cli.ApplyIfConfirmed(ctx, a, &f.ChangeFlags, resp.GetPlan())
}

func formatReversed(e *adminpb.GroupEvent) string {
	text := formatKind(&adminpb.GroupEvent{Kind: e.GetKind(), Detail: e.GetDetail()}) + formatBy(e.GetBy())
	if e.GetDetail() == history.NewerAtBroker && e.GetBy() == nil {
		text = "kcoord continued from the broker's newer offsets after a restore"
	}
	if e.GetCount() > 1 {
		text += fmt.Sprintf(", in %d requests", e.GetCount())
	}
	return fmt.Sprintf("This reverses the event of %s: %s.", cli.FormatTime(e.GetAtMs()), table.Plain(text))
}
