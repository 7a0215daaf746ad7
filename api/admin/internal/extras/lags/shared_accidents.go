package lags

import (
	"fmt"
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/text/table"
)

// SharedAccident combines the accidents (offset changes that may be mistakes) of several groups, if a single undo reverses them
// all.
type SharedAccident struct {
	Groups        []string // sorted
	Since         time.Time
	Text, Command string
	// DismissCommand is the command that makes kcoord stop reporting these accidents, without undoing them.
	DismissCommand string
}

// joinAccidents fills SharedAccidents. It combines the accidents of several groups if a single undo command would reverse them
// all.
func (v *Survey) joinAccidents() {
	accidents := v.Snapshot.Accidents()
	var changes []restore.GroupChange
	for _, a := range accidents {
		if a.Change != nil && isJoinable(a.Reset.Kind()) {
			changes = append(changes, *a.Change)
		}
	}
	v.isJoined = map[string]bool{}
	for _, b := range slices.Backward(restore.Batches(changes)) {
		if len(b.Changes) < 2 || !b.IsClear() || len(v.SharedAccidents) == maxAttention {
			continue
		}
		v.SharedAccidents = append(v.SharedAccidents, explainBatch(b, accidents))
		for _, c := range b.Changes {
			v.isJoined[c.Group] = true
		}
	}
}

func isJoinable(k diagnosis.Kind) bool { return k == diagnosis.WasReset || k == diagnosis.Deleted }

// IsJoined reports whether a group's finding was merged into one of the SharedAccidents.
func (v *Survey) IsJoined(id string, k diagnosis.Kind) bool { return isJoinable(k) && v.isJoined[id] }

func explainBatch(b *restore.Batch, accidents map[string]*lag.Accident) SharedAccident {
	shared := SharedAccident{Groups: b.Groups(), Since: b.First(), Command: "kcoord groups events"}
	shared.DismissCommand = "kcoord groups dismiss --all-groups --event " + inspect.FormatEventTime(b.First())
	verb := "deleted"
	canUndo := false
	for _, id := range shared.Groups {
		r := &accidents[id].Reset
		canUndo = canUndo || r.CanUndo || r.IsGone
		if r.Deleted == 0 && !r.IsGone {
			verb = "reset"
		}
	}
	if canUndo { // name the event by its time, so that the command still selects this event after later changes
		shared.Command = "kcoord offsets undo --all-groups --event " + inspect.FormatEventTime(b.First())
	}
	shared.Text = fmt.Sprintf("The offsets of %s groups were %s together", table.Digits(int64(len(shared.Groups))), verb)
	switch first := &accidents[shared.Groups[0]].Reset; {
	case first.By != "":
		shared.Text += " by " + first.By
	case first.Cause != "":
		shared.Text += ". The cause: " + first.Cause
	}
	shared.Text += "."
	return shared
}
