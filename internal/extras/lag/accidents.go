package lag

import (
	"iter"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/extras/restore"
)

// Accident describes the recent changes of a group's offsets, as its history shows them. See diagnosis.Reset.
type Accident struct {
	Reset      diagnosis.Reset      // zero if there was no accident
	Change     *restore.GroupChange // the change that Reset describes; nil if the undo command for many groups cannot reverse this change
	ToolCommit time.Time            // see diagnosis.Past
	Cleared    time.Time            // when a deletion that an operator confirmed left the group without offsets, or zero
	IsUnread   bool                 // the history may have an accident, but was not read yet
}

// addTo adds the accident to a group's facts. The group must still exist, so addTo clears Reset.IsGone.
func (a *Accident) addTo(f *diagnosis.Facts) {
	f.Past.Reset, f.Past.ToolCommit, f.IsPastUnread = a.Reset, a.ToolCommit, f.IsPastUnread || a.IsUnread
	f.Past.Reset.IsGone = false
}

// Accidents returns the recent accidents by group. It leaves out ignored groups.
func (s *Snapshot) Accidents() map[string]*Accident {
	recent := map[string]*Accident{}
	for id, a := range s.evidence.Accidents {
		if s.Began.Sub(a.Reset.At) < diagnosis.ResetWindow && !s.rules.Of(id).IsIgnored {
			recent[id] = a
		}
	}
	return recent
}

// WasCleared reports whether a group has no offsets because they were recently deleted, and an operator has confirmed that
// deletion.
func (s *Snapshot) WasCleared(id string) bool {
	a := s.evidence.Accidents[id]
	return a != nil && !a.Cleared.IsZero()
}

// Gone yields the groups that have findings although they do not exist, in any order, each with its most serious finding. Such a
// group was recently deleted or has expired, or kcoord has refused its first commit.
func (s *Snapshot) Gone() iter.Seq2[string, diagnosis.Kind] {
	return func(yield func(string, diagnosis.Kind) bool) {
		for id := range s.evidence.Absent {
			f, _ := s.FactsOfGone(id)
			if findings := diagnosis.Diagnose(&f, time.Now()); len(findings) > 0 && !yield(id, findings[0].Kind) {
				return
			}
		}
	}
}

// FactsOfGone returns the facts for the diagnosis of a group that does not exist. isAbsent is true only if the snapshot lists the
// group in Evidence.Absent, and no rule ignores the group.
func (s *Snapshot) FactsOfGone(id string) (f diagnosis.Facts, isAbsent bool) {
	if !s.evidence.Absent[id] || s.rules.Of(id).IsIgnored {
		return f, false
	}
	f = diagnosis.Facts{Group: id, Refusals: s.evidence.Refusals[id]}
	if a := s.evidence.Accidents[id]; a != nil && a.Reset.IsGone {
		f.Past.Reset = a.Reset
	}
	return f, true
}
