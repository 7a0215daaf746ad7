package lags

import (
	"cmp"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
)

// Row is a group in a survey.
type Row struct {
	inspect.Listed
	Since int64 // the start of its finding, in milliseconds since 1970; 0: unknown

	records, age int64 // -1: unknown; the age is in milliseconds
	lost         int64
	rank         int // the result of diagnosis.Urgency
}

func byName(a, b *Row) int { return strings.Compare(a.ID, b.ID) }

// byRank returns a function that orders rows by ascending rank, and then by name.
func byRank(rank func(*Row) int64) func(a, b *Row) int {
	return func(a, b *Row) int {
		if c := cmp.Compare(rank(a), rank(b)); c != 0 {
			return c
		}
		return byName(a, b)
	}
}

// findingsFirst sorts rows by the urgency of their findings, and breaks ties with the given function.
func findingsFirst(then func(a, b *Row) int) func(a, b *Row) int {
	return func(a, b *Row) int {
		if c := cmp.Compare(a.rank, b.rank); c != 0 {
			return c
		}
		return then(a, b)
	}
}

var (
	byAge     = byRank(func(r *Row) int64 { return -r.age })
	bySince   = byRank(func(r *Row) int64 { return r.Since })
	byLost    = byRank(func(r *Row) int64 { return -r.lost })
	byUrgency = findingsFirst(byAge)
	orders    = map[string]func(a, b *Row) int{"": byName, "name": byName, "seconds": byAge, "lag": byRank(func(r *Row) int64 { return -r.records })}
)

// Top counts all rows that it is given, and keeps only the few that come first in its sort order.
type Top struct {
	size  int // above 0
	order func(a, b *Row) int
	Count int32
	rows  []*Row
	last  *Row // a row that sorts after this one is not kept; may be nil
}

func (t *Top) add(r *Row) {
	t.Count++
	if t.last != nil && t.order(r, t.last) > 0 {
		return
	}
	if t.rows = append(t.rows, new(*r)); len(t.rows) >= 2*t.size {
		t.last = t.Sorted()[t.size-1]
	}
}

// Sorted returns the rows that were kept.
func (t *Top) Sorted() []*Row {
	slices.SortFunc(t.rows, t.order)
	t.rows = t.rows[:min(len(t.rows), t.size)]
	return t.rows
}
