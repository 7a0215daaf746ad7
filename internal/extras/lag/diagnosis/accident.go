package diagnosis

import (
	"fmt"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/text/shell"
)

// ResetWindow is how long an accident is reported. It is long enough that an operator still sees an overnight accident in the
// morning.
const ResetWindow = 24 * time.Hour

// AccidentKinds are the results of Reset.Kind.
var AccidentKinds = []Kind{WentPastLost, WasReset, Deleted, Expired}

// Reset is a change of a group's offsets that may be an accident, and that no operator has reversed. It is a reset, a rewind, a
// deletion, an expiry, or a jump past lost records.
type Reset struct {
	At time.Time
	By string // empty: unknown
	// Cause explains a change that no client has asked for. It is empty for all other changes.
	Cause string
	// Back, Forward, Deleted, Rewritten and Lost give the size of the change. If CanUndo is set, they cover only the partitions
	// that `kcoord offsets undo` would change.
	Back, Forward int64 // how many records the offsets went back, and how many they skipped
	Deleted       int   // the number of partitions whose offset was deleted
	Rewritten     int   // the number of partitions in which only the offset's metadata changed
	// Lost is the number of records that a consumer has skipped because they were deleted. If Lost is set, Forward counts only
	// the skipped records that follow the deleted ones.
	Lost int64
	// IsGroupDeletion means that the whole group was deleted, and IsGone that it does not exist now.
	IsGroupDeletion, IsGone bool
	// IsRewind means that a consumer itself has moved the offsets backward.
	IsRewind              bool
	IsExpiry, MayBeExpiry bool

	CanUndo bool   // `kcoord offsets undo` would change an offset
	Event   string // the value for the flag --event of `kcoord offsets undo`; empty if the flag is not needed
	Earlier int    // the number of other such changes within ResetWindow
}

// Kind returns the kind of the accident's finding.
func (r *Reset) Kind() Kind {
	switch {
	case r.IsExpiry:
		return Expired
	case r.IsGone:
		return Deleted
	case r.Lost > 0:
		return WentPastLost
	}
	return WasReset
}

// DismissCommand returns the command that dismisses a group's finding without changing its offsets. It returns "" if findings of
// this kind cannot be dismissed.
func DismissCommand(group string, k Kind) string {
	if !slices.Contains(AccidentKinds, k) {
		return ""
	}
	return shell.Command("kcoord groups dismiss %s", group)
}

// Explain returns the text for the accident's finding, and the command that the operator should run next. The text continues a
// sentence that begins with the group's name.
func (r *Reset) Explain(group string) (text, command string) {
	switch {
	case r.IsGone:
		command = shell.Command("kcoord groups restore %s", group)
	case r.CanUndo && r.Event != "":
		command = shell.Command("kcoord offsets undo %s --event %s", group, r.Event)
	case r.CanUndo:
		command = shell.Command("kcoord offsets undo %s", group)
	default:
		command = shell.Command("kcoord offsets history %s", group)
	}
	return r.explainChange() + r.explainRest() + ".", command
}

func (r *Reset) explainChange() string {
	by := ""
	if r.By != "" {
		by = " by " + r.By
	}
	deleted, reset := "deleted"+by, "was reset"+by
	if r.MayBeExpiry {
		deleted = "deleted or expired"
	}
	if r.IsRewind {
		reset = "was rewound" + by
	}
	switch {
	case r.IsExpiry && r.IsGone:
		return "has expired with its offsets"
	case r.IsExpiry:
		return fmt.Sprintf("has lost its offsets of %s, because they expired", partitions(r.Deleted))
	case r.IsGone:
		return fmt.Sprintf("was %s with its offsets", deleted)
	case r.IsGroupDeletion:
		return fmt.Sprintf("was %s with its offsets of %s, and exists again", deleted, partitions(r.Deleted))
	case r.Lost > 0:
		return fmt.Sprintf("went past %s that the broker had deleted", records(r.Lost))
	case r.Back > 0 && r.Forward > 0:
		return fmt.Sprintf("%s. Its offsets skipped %s, and went back by %s", reset, records(r.Forward), records(r.Back))
	case r.Forward > 0:
		return fmt.Sprintf("%s. Its offsets skipped %s", reset, records(r.Forward))
	case r.Back > 0:
		return fmt.Sprintf("%s. Its offsets went back by %s", reset, records(r.Back))
	case r.Deleted == 0:
		return fmt.Sprintf("%s. Its offsets stayed, but their metadata changed in %s", reset, partitions(r.Rewritten))
	}
	return fmt.Sprintf("had its offsets of %s %s", partitions(r.Deleted), deleted)
}

// explainRest returns the accident's explanation without its first sentence. Each sentence is preceded by the period that ends
// the previous one.
func (r *Reset) explainRest() (text string) {
	if r.Cause != "" {
		text += ". The cause: " + r.Cause
	}
	if r.IsGone {
		return text
	}
	if r.Lost > 0 && r.Forward > 0 {
		text += fmt.Sprintf(". If it uses auto.offset.reset=latest, it has also skipped up to %s after them", records(r.Forward))
	}
	if r.Deleted > 0 && r.Back+r.Forward > 0 {
		text += ". The reset also deleted its offsets of " + partitions(r.Deleted)
	}
	if r.Deleted > 0 {
		text += ". A consumer that finds no offset starts where auto.offset.reset says"
	}
	earlier := count(int64(r.Earlier), "earlier change")
	if r.Earlier > 0 && r.CanUndo {
		text += ". The undo does not reverse " + earlier
	} else if r.Earlier > 0 {
		text += ". The history has " + earlier
	}
	return text
}
