package clientpath

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// maxRemembered limits how many successful steps of the connection test are stored across restarts. Without a limit the list
// would keep growing, because addresses can change with each start.
const maxRemembered = 4096

// memory records when each step of the connection test last worked. The time is zero for a step that has worked only in an
// earlier process.
type memory struct {
	workedAt map[stepID]time.Time
	hasNews  bool // workedAt has new entries that are not saved yet
}

// ids returns the ids under which a step of the connection test is tracked. The first is s itself. If the step connects to an
// address, there is a second id, which all steps to that address share.
func (s stepID) ids() []stepID {
	if s.address == "" || s.address == inMetadata {
		return []stepID{s}
	}
	return []stepID{s, {address: s.address}}
}

func (m *memory) note(s stepID, now time.Time) {
	for _, id := range s.ids() {
		_, isKnown := m.workedAt[id]
		m.workedAt[id], m.hasNews = now, m.hasNews || !isKnown
	}
}

// lastWorked returns the latest time at which a step of the connection test with one of these ids has succeeded.
func (m *memory) lastWorked(ids ...stepID) (last time.Time, hasWorked bool) {
	for _, id := range ids {
		at, isKnown := m.workedAt[id]
		hasWorked = hasWorked || isKnown
		if at.After(last) {
			last = at
		}
	}
	return last, hasWorked
}

func (m *memory) knows(id stepID) bool {
	_, isKnown := m.workedAt[id]
	return isKnown
}

// lines returns the remembered steps of the connection test, one per line. The step with the latest success comes first.
func (m *memory) lines() (lines []string) {
	ids := slices.SortedFunc(maps.Keys(m.workedAt), func(a, b stepID) int { return m.workedAt[b].Compare(m.workedAt[a]) })
	for _, id := range ids[:min(len(ids), maxRemembered)] {
		lines = append(lines, id.goal+"@"+id.address)
	}
	return lines
}

func memoryOf(lines []string) memory {
	m := memory{workedAt: map[stepID]time.Time{}}
	for _, line := range lines {
		if goal, address, isStep := strings.Cut(line, "@"); isStep {
			m.workedAt[stepID{goal, address}] = time.Time{}
		}
	}
	return m
}
