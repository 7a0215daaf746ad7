package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/table"
)

type offsetsApplyCommand struct {
	File string `arg:"" placeholder:"FILE" help:"File with the plan, or - for stdin."`
	changeFlags
}

// Run applies a plan from a file. kcoord refuses the plan if the group has changed since the plan was made.
func (f *offsetsApplyCommand) Run(ctx context.Context, a *adminFlags) error {
	in := io.Reader(os.Stdin)
	if f.File != "-" {
		file, err := os.Open(f.File)
		if err != nil {
			return usererror.Mark(err)
		}
		defer file.Close()
		in = file
	}
	raw, err := io.ReadAll(in)
	if err != nil {
		return usererror.Mark(err)
	}
	plan := &adminpb.OffsetsPlan{}
	if err := readData(raw, plan); err != nil {
		return usererror.Errorf("%s is not a plan in JSON or YAML (create one with kcoord offsets reset -o json): %w", f.File, err)
	}
	return a.applyPlan(ctx, plan, &f.changeFlags)
}

// planAndApply asks kcoord for a plan and then applies it.
func (a *adminFlags) planAndApply(ctx context.Context, req *adminpb.PlanOffsetsRequest, f *changeFlags) error {
	var plan *adminpb.OffsetsPlan
	err := a.callAPI(ctx, func(ctx context.Context, api api) (err error) {
		plan, err = api.PlanOffsets(ctx, req)
		return err
	})
	if err != nil {
		return err
	}
	return a.applyPlan(ctx, plan, f)
}

// applyPlan prints a plan, and applies it if that is confirmed.
func (a *adminFlags) applyPlan(ctx context.Context, plan *adminpb.OffsetsPlan, f *changeFlags) error {
	if err := a.printPlan(plan); err != nil {
		return err
	}
	if len(plan.GetChanges()) == 0 {
		return usererror.Mark(errors.New("the plan is empty: nothing was changed"))
	}
	if ok, err := f.confirm(ctx, a, "apply the plan"); !ok {
		return err
	}
	err := a.callAPI(ctx, func(ctx context.Context, api api) error {
		_, err := api.ApplyOffsets(ctx, plan)
		return err
	})
	if err != nil {
		return err
	}
	return a.printNote(fmt.Sprintf("Applied to group %s.", table.Plain(plan.GetGroup())))
}

func (a *adminFlags) printPlan(plan *adminpb.OffsetsPlan) error {
	if a.isData() {
		return a.printData(plan)
	}
	fmt.Printf("Plan for group %s:\n", table.Plain(plan.GetGroup()))
	hasNotes := false
	for _, c := range plan.GetChanges() {
		hasNotes = hasNotes || c.GetNote() != ""
	}
	header := []string{"TOPIC", ">PARTITION", ">CURRENT-OFFSET", ">NEW-OFFSET"}
	if hasNotes {
		header = append(header, "NOTE")
	}
	t := table.New(header...)
	for _, c := range plan.GetChanges() {
		to := "delete"
		if c.New != nil {
			to = formatOptional(c.New)
		}
		t.Row(c.GetTopic(), strconv.Itoa(int(c.GetPartition())), formatOptional(c.Current), to, c.GetNote())
	}
	return a.printTable(t, "no changes")
}
