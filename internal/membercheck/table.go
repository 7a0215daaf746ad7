package membercheck

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/internal/entity"
)

const (
	// maxGroups limits a Table. If it is full, the older half makes room.
	maxGroups = 4096
	// warningPause is the time between two warnings about a group.
	warningPause = time.Minute
	// MaxStalePause is the longest time between two refusals of stale members that count together.
	MaxStalePause = 10 * time.Minute
	// maxDeniedAge is the time for which a refusal is reported although the group has committed outside a transaction.
	maxDeniedAge = 24 * time.Hour
)

// Group describes the transactional commits of a group that name no current member.
type Group struct {
	ID string
	// By and Seen describe the latest commit without a member. They are zero if the group only has stale members.
	By   Client
	Seen time.Time

	IsAtBroker bool
	IsExempt   bool // kcoord accepts commits without a member, or would do so after a take
	Refusals   Refusals
	// Denied counts the refusals of commits without a member. It is 0 once the application has gone on after a restart.
	Denied int64
}

// Report has the groups of some tables.
type Report struct {
	Groups      []Group
	IsTruncated bool      // a full table has dropped groups
	Since       time.Time // earlier commits are known only if they were refused
}

// Table has the groups of one shard. It is soft state, which outlasts the eviction of a group. The zero value is empty.
type Table struct {
	rows        map[string]*row
	isTruncated bool
}

type row struct {
	Group
	// denied counts the refusals since the last accepted transactional commit. An auto-commit ends the Record, but cures nothing.
	denied   int64
	stale    Refusals
	warnedAt time.Time
	unlogged int
}

// Has reports whether the table knows a group.
func (t *Table) Has(id string) bool { return t.rows[id] != nil }

func (t *Table) row(id string) *row {
	if r := t.rows[id]; r != nil {
		return r
	}
	if t.rows == nil {
		t.rows = map[string]*row{}
	}
	if len(t.rows) == maxGroups {
		t.dropOlderHalf()
	}
	r := &row{Group: Group{ID: strings.Clone(id)}}
	t.rows[r.ID] = r
	return r
}

// dropOlderHalf drops the groups with refusals last.
func (t *Table) dropOlderHalf() {
	rows := slices.SortedFunc(maps.Values(t.rows), func(a, b *row) int {
		return cmp.Or(a.Refusals.Last.Compare(b.Refusals.Last), a.Seen.Compare(b.Seen), a.stale.Last.Compare(b.stale.Last), cmp.Compare(a.ID, b.ID))
	})
	for _, r := range rows[:len(rows)/2] {
		delete(t.rows, r.ID)
	}
	t.isTruncated = true
}

// NoteWithoutMember notes a commit that names no member.
func (t *Table) NoteWithoutMember(id string, by Client, at time.Time, isAtBroker bool) {
	r := t.row(id)
	if r.By != by {
		r.By = by.clone()
	}
	r.Seen, r.IsAtBroker = at, isAtBroker
}

// NoteMember forgets the commits without a member of a producer that now names one.
func (t *Table) NoteMember(id, transactionalID string) {
	if r := t.rows[id]; r != nil && r.By.TransactionalID == transactionalID {
		r.By, r.Seen = Client{}, time.Time{}
		t.dropIfEmpty(r)
	}
}

// NoteOutcome notes whether a transactional commit was accepted, or refused because it named no member.
func (t *Table) NoteOutcome(id string, isAccepted bool) {
	switch r := t.rows[id]; {
	case r == nil:
	case isAccepted:
		r.denied = 0
	default:
		r.denied++
	}
}

// NoteRecord notes the stored form of a group's Record, which may be nil.
func (t *Table) NoteRecord(id string, value []byte) {
	if value == nil && !t.Has(id) {
		return
	}
	r := t.row(id)
	r.Refusals = Decode(value).Refusals()
	if r.Seen.IsZero() {
		r.By, r.Seen = r.Refusals.By, r.Refusals.Last
	}
	t.dropIfEmpty(r)
}

// NoteStale notes that a stale member has tried to move a partition's offset forward.
func (t *Table) NoteStale(id string, by Client, at time.Time, code int16, tp entity.TopicPartition) {
	s := &t.row(id).stale
	if s.Cause == 0 || at.Sub(s.Last).Abs() > MaxStalePause {
		tp.Topic = strings.Clone(tp.Topic)
		*s = Refusals{Cause: StaleMember, Since: at, Partition: tp}
	}
	s.Count++
	s.Last, s.By, s.Code = at, by.clone(), code
}

// NoteAccepted ends the refusals of stale members if another member has taken their place.
func (t *Table) NoteAccepted(id string, tp entity.TopicPartition) {
	if r := t.rows[id]; r != nil && r.stale.Partition == tp {
		r.stale = Refusals{}
		t.dropIfEmpty(r)
	}
}

// NoteMove notes the new owner of a group.
func (t *Table) NoteMove(id string, isAtBroker bool) {
	if r := t.rows[id]; r != nil {
		r.IsAtBroker, r.stale, r.denied = isAtBroker, Refusals{}, 0
		t.dropIfEmpty(r)
	}
}

// Forget drops a group.
func (t *Table) Forget(id string) { delete(t.rows, id) }

func (t *Table) dropIfEmpty(r *row) {
	if r.Seen.IsZero() && r.Refusals.Cause == 0 && r.stale.Cause == 0 {
		t.Forget(r.ID)
	}
}

// MayWarn reports whether a group's next warning is due, and how many were left out before it.
func (t *Table) MayWarn(id string, now time.Time) (unlogged int, isDue bool) {
	r := t.row(id)
	if !r.warnedAt.IsZero() && now.Sub(r.warnedAt).Abs() < warningPause {
		r.unlogged++
		return 0, false
	}
	unlogged, r.unlogged, r.warnedAt = r.unlogged, 0, now
	return unlogged, true
}

// AddTo appends the groups to a report, in any order.
func (t *Table) AddTo(report *Report, now time.Time, isExempt func(id string) bool) {
	report.IsTruncated = report.IsTruncated || t.isTruncated
	for _, r := range t.rows {
		g := r.Group
		g.IsExempt = isExempt(g.ID)
		if !g.IsAtBroker && g.Refusals.Cause == NoMember {
			g.Denied = g.Refusals.Count
		}
		if g.Denied == 0 && r.stale.Cause != 0 {
			g.Refusals = r.stale
		} else if g.IsExempt && g.Refusals.Cause == NoMember {
			g.Refusals.Cause = NotRestarted
		}
		if g.Refusals.Cause == 0 && !g.IsExempt && now.Sub(g.Seen) < maxDeniedAge {
			g.Denied = r.denied
		}
		report.Groups = append(report.Groups, g)
	}
}
