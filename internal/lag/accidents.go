package lag

import (
	"iter"
	"time"

	"github.com/kcoord/kcoord/internal/lag/diagnosis"
)

// Accident is what a group's history says about the recent changes of its offsets.
type Accident struct {
	Reset      diagnosis.Reset // zero if there was no accident
	ToolCommit time.Time       // see diagnosis.Past
	IsUnread   bool            // the history may have an accident, but was not read yet
}

// addTo adds the accident to the facts of a group that exists.
func (a *Accident) addTo(f *diagnosis.Facts) {
	f.Past.Reset, f.Past.ToolCommit, f.IsPastUnread = a.Reset, a.ToolCommit, f.IsPastUnread || a.IsUnread
	f.Past.Reset.IsGone = false
}

// Gone returns the groups that were recently deleted or have expired, in any order. They are not among the Groups.
// It leaves out ignored groups.
func (s *Snapshot) Gone() iter.Seq2[string, diagnosis.Kind] {
	return func(yield func(string, diagnosis.Kind) bool) {
		for id, a := range s.evidence.Gone {
			if !s.rules.Of(id).IsIgnored && !yield(id, a.Reset.Kind()) {
				return
			}
		}
	}
}

// FactsOfGone returns the facts of a group if it is a result of Gone.
func (s *Snapshot) FactsOfGone(id string) (f diagnosis.Facts, isGone bool) {
	a := s.evidence.Gone[id]
	if a == nil || s.rules.Of(id).IsIgnored {
		return f, false
	}
	return diagnosis.Facts{Group: id, Past: diagnosis.Past{Reset: a.Reset}}, true
}
