package moves

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/text/table"
)

// printPlan prints a row for each group or transactional id that is not at the requested owner yet. The texts about costs and
// reasons are long, and many rows share them, so they follow the table as numbered notes.
func (m *move) printPlan(all *adminpb.MovesResponse) error {
	plan := all.GetMoves()
	slices.SortFunc(plan, func(a, b *adminpb.MoveReport) int { return cmp.Compare(a.GetName(), b.GetName()) })
	if m.admin.IsData() {
		return m.admin.PrintData(all)
	}
	t := table.New(append(m.kind.columns(), "PLAN")...)
	var notes []string
	numbers := map[string]int{}
	for _, r := range plan {
		if has(r, coordinator.MoveUnchanged) {
			continue
		}
		verdict, note := "move", "Cost: "+r.GetDetail()
		if has(r, coordinator.MoveRefused) {
			verdict, note = "refused", "Refused: "+r.GetDetail()
		} else if r.GetCancels() {
			verdict = "cancel"
		} else if r.GetStays() {
			verdict, note = m.checkVerb()+" the check", "The group stays at the broker, and "+r.GetDetail()
		}
		if numbers[note] == 0 {
			numbers[note] = len(numbers) + 1
			notes = append(notes, fmt.Sprintf("(%d) %s.", numbers[note], table.Plain(note)))
		}
		t.Row(append(m.kind.row(r), fmt.Sprintf("%s (%d)", verdict, numbers[note]))...)
	}
	skipped := countStaying(withStatus(plan, coordinator.MoveUnchanged))
	if skipped > 0 {
		notes = append(notes, fmt.Sprintf("Skipped %s: streams groups and share groups stay at the broker.", m.count(skipped)))
	}
	if n := len(plan) - t.Len() - skipped; n > 0 {
		notes = append(notes, fmt.Sprintf("Already at %s: %s.", m.owner, m.count(n)))
	}
	empty := "There is nothing to move."
	if note := m.newNamesNote(all.GetNewNames()); note != "" {
		notes, empty = append(notes, note), "No existing "+m.kind.noun()+" needs to move."
	}
	if err := m.admin.PrintTable(t, empty); err != nil {
		return err
	}
	for _, note := range notes {
		if err := m.admin.PrintNote(note); err != nil {
			return err
		}
	}
	return nil
}

// formatReport returns one line about the move of a group or transactional id. The line describes the move's progress or its
// result.
func (m *move) formatReport(r *adminpb.MoveReport) string {
	text := r.GetDetail()
	switch {
	case has(r, coordinator.MoveDone) && r.GetHeldMs() > 0:
		text = fmt.Sprintf("moved, requests waited %s", time.Duration(r.GetHeldMs())*time.Millisecond)
	case has(r, coordinator.MoveDone):
		text = "moved"
	case has(r, coordinator.MoveUnchanged) && r.GetStays():
		text = strings.TrimSuffix("stays at the broker: "+text, ": ")
	case has(r, coordinator.MoveUnchanged) && text != "":
		text = "stays at " + m.owner + ": " + text
	case has(r, coordinator.MoveUnchanged):
		text = "already at " + m.owner
	case has(r, coordinator.MoveRefused):
		text = "refused: " + text
	}
	return table.Plain(r.GetName() + ": " + text)
}
