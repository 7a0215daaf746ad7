package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/table"
)

// groupFlags select one group by its name, or many groups.
type groupFlags struct {
	Group     *string  `arg:"" optional:"" help:"Group id."`
	AllGroups bool     `help:"Make one plan for all groups. An undo then reverses the latest command that has changed several groups."`
	Pattern   []string `sep:"none" placeholder:"REGEXP" help:"Like --all-groups, for the groups whose id matches this regular expression (RE2) completely. May be repeated."`
}

func (g *groupFlags) check() error {
	if selectsMany := g.AllGroups || len(g.Pattern) > 0; selectsMany == (g.Group != nil) {
		return usererror.Errorf("name one group, or select many with --all-groups or --pattern")
	}
	return nil
}

// manyPlans is the result of PlanRestores.
type manyPlans struct {
	reverses, candidates []*adminpb.ChangeBatch
	plans                []*adminpb.OffsetsPlan
	unchanged            int
	warnings             []string
	groupWarnings        cli.GroupWarnings
	// failures has a line for each group that does not get its offsets back.
	failures []string
}

// restoreMany is like restore, for many groups. It applies the plans that can be applied, and then fails if any group could not
// be restored.
func (f *restoreFlags) restoreMany(ctx context.Context, a *cli.AdminFlags, req *adminpb.PlanRestoresRequest) error {
	if err := f.complete(req.GetEach()); err != nil {
		return err
	}
	var m manyPlans
	err := a.StreamAPI(ctx, func(ctx context.Context, api cli.API) error { return m.receive(ctx, api, req) })
	if len(m.candidates) > 0 {
		return cmp.Or(a.Print(&adminpb.PlanRestoresResponse{Candidates: m.candidates}, batchTable(m.candidates), ""), err)
	}
	switch {
	case err != nil:
		return err
	case len(m.plans)+len(m.failures)+m.unchanged == 0:
		cli.PrintWarnings(m.warnings)
		return usererror.Errorf("no group had any of the selected offsets at that time")
	}
	if err := m.print(a, req.GetEach().GetAtMs()); err != nil {
		return err
	}
	var refusal error
	if len(m.failures) > 0 {
		refusal = cli.Refuse(fmt.Errorf("the plan leaves out %s: see the warnings above", countGroups(len(m.failures))))
	}
	if len(m.plans) == 0 {
		if len(m.reverses) > 0 && refusal == nil {
			cli.PrintWarnings([]string{"to undo another change, find it with `kcoord groups events`, and choose it with --event or --since"})
		}
		return cmp.Or(a.PrintNote("Nothing was changed."), refusal)
	}
	if ok, err := f.Confirm(ctx, a, "change "+countGroups(len(m.plans))); !ok {
		return cmp.Or(err, refusal)
	}
	return cmp.Or(a.StreamAPI(ctx, func(ctx context.Context, api cli.API) error { return m.apply(ctx, a, api) }), refusal)
}

func countGroups(n int) string { return table.Count(int64(n), "group") }

func (m *manyPlans) receive(ctx context.Context, api cli.API, req *adminpb.PlanRestoresRequest) error {
	const maxSilence = 2 * cli.CallTimeout
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(maxSilence, func() { cancel(fmt.Errorf("kcoord has not responded for %s", maxSilence)) })
	defer silence.Stop()
	progress := cli.NewProgress()
	defer progress.Clear()
	stream, err := api.PlanRestores(ctx, req)
	for err == nil {
		var resp *adminpb.PlanRestoresResponse
		resp, err = stream.Recv()
		silence.Reset(maxSilence)
		m.add(resp)
		if resp.GetStep() != "" {
			progress.Begin(resp.GetStep(), int64(resp.GetTotal()))
			progress.Add(int64(resp.GetDone()))
		}
	}
	switch {
	case errors.Is(err, io.EOF):
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("nothing was changed: %w", context.Cause(ctx))
	}
	return err
}

func (m *manyPlans) add(resp *adminpb.PlanRestoresResponse) {
	m.reverses = append(m.reverses, resp.GetReverses()...)
	m.candidates = append(m.candidates, resp.GetCandidates()...)
	m.warnings = append(m.warnings, resp.GetWarnings()...)
	for _, g := range resp.GetGroups() {
		for _, warning := range g.GetWarnings() {
			m.groupWarnings.Add(g.GetGroup(), withGroup(g.GetGroup(), warning))
		}
		switch {
		case g.GetRefusal() != "":
			m.failures = append(m.failures, "left out: "+withGroup(g.GetGroup(), g.GetRefusal()))
		case g.GetPlan() != nil:
			m.plans = append(m.plans, g.GetPlan())
		default:
			m.unchanged++
		}
	}
}

// withGroup makes sure that a text names its group.
func withGroup(id, text string) string {
	name := fmt.Sprintf("group %q", id)
	if strings.Contains(text, name) {
		return text
	}
	return name + ": " + text
}

// print shows the summary and the warnings last, because a long plan would scroll them away. In a machine-readable format, it
// prints one plan for each group, like kcoord offsets reset.
func (m *manyPlans) print(a *cli.AdminFlags, atMs int64) error {
	if a.IsData() {
		for _, plan := range m.plans {
			if err := a.PrintData(plan); err != nil {
				return err
			}
		}
	} else if err := m.printTables(a, atMs); err != nil {
		return err
	}
	m.groupWarnings.Print()
	cli.PrintWarnings(slices.Concat(m.failures, m.warnings)) // print the general warnings last, so that many failures cannot scroll them away
	return nil
}

func (m *manyPlans) printTables(a *cli.AdminFlags, atMs int64) error {
	if len(m.plans) > 0 {
		fmt.Printf("Plan for %s:\n", countGroups(len(m.plans)))
		if err := a.PrintTable(cli.PlanTable(m.plans, true), ""); err != nil {
			return err
		}
		fmt.Println()
	}
	if len(m.reverses) == 0 {
		fmt.Printf("This restores the offsets of %s or earlier.\n", cli.FormatTime(atMs))
	} else {
		fmt.Println("This reverses:")
		if err := a.PrintTable(batchTable(m.reverses), ""); err != nil {
			return err
		}
	}
	if m.unchanged > 0 {
		fmt.Printf("Nothing is left to do for %s.\n", countGroups(m.unchanged))
	}
	return nil
}

func batchTable(batches []*adminpb.ChangeBatch) *table.Table {
	t := table.New("TIME", "UNTIL", "EVENT", "GROUPS", "BY")
	for _, b := range batches {
		e := b.GetFirst()
		groups := table.List(b.GetGroups(), int(b.GetTotal()), len(b.GetGroups()), func(id string) string { return id })
		t.Row(cli.FormatTime(e.GetAtMs()), cli.FormatTime(b.GetLastMs()), formatKind(e), groups, formatAuthor(e))
	}
	return t
}

func (m *manyPlans) apply(ctx context.Context, a *cli.AdminFlags, api cli.API) error {
	command, applied := cli.NewCommand(len(m.plans)), 0
	var failures []string
	var failure error
	stopped := cli.ChangeEach(ctx, "applying the plan", m.plans, func(ctx context.Context, plan *adminpb.OffsetsPlan) (string, error) {
		plan.Command = command
		resp, err := cli.Call(ctx, api.ApplyOffsets, plan)
		return resp.GetMirrorProblem(), err
	}, func(plan *adminpb.OffsetsPlan, err error) {
		if err == nil {
			applied++
			return
		}
		err = a.ConvertError(err)
		failure, failures = cmp.Or(failure, err), append(failures, "failed: "+withGroup(plan.GetGroup(), err.Error()))
	})
	cli.PrintWarnings(failures)
	if err := cmp.Or(a.ConvertError(stopped), failure); err != nil {
		return fmt.Errorf("changed %d of %s, so repeat the command for the rest: %w", applied, countGroups(len(m.plans)+len(m.failures)), err)
	}
	return a.PrintNote(fmt.Sprintf("Applied to %s.", countGroups(applied)))
}
