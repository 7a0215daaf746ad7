package membercheck

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
)

const (
	// maxGroups limits a Table. A full table drops the older half of its groups.
	maxGroups = 4096
	// warningPause is the time between two warnings about a group.
	warningPause = time.Minute
	// MaxStalePause is the longest pause within one series of refused commits from stale members. After a longer pause, a new
	// series begins.
	MaxStalePause = 10 * time.Minute
)

// Group describes a group that has received transactional offset commits that did not name one of its current members.
type Group struct {
	ID string
	// By and Seen are the sender and the time of the latest commit that named no member. They are zero if the group is listed
	// only for commits of stale members.
	By   Client
	Seen time.Time

	IsAtBroker bool // the broker owns the group, and kcoord does not check its commits
	IsExempt   bool // commits without a member are allowed, or would be if kcoord owned the group
	Refusals   Refusals
	// Denied counts the commits that were refused because they named no member, until the operator runs `kcoord groups cure`.
	Denied int64
}

// Report combines the groups of several Tables.
type Report struct {
	Groups      []Group
	IsTruncated bool      // a full table has dropped groups
	Since       time.Time // when the node started; of earlier commits, the report has only refused ones
}

// Table tracks the groups of one shard whose transactional commits name no current member. It is soft state, but a group stays in
// it even after the group is evicted from memory. The zero value is empty.
type Table struct {
	rows        map[string]*row
	isTruncated bool
}

type row struct {
	Group
	refused  *Record // nil if the group has none
	stale    Refusals
	warnedAt time.Time
	unlogged int
}

func (r *row) refusedAt() int64 {
	if r.refused == nil {
		return 0
	}
	return r.refused.At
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

// dropOlderHalf drops half of the groups, the oldest first. Groups with refused commits are dropped last.
func (t *Table) dropOlderHalf() {
	rows := slices.SortedFunc(maps.Values(t.rows), func(a, b *row) int {
		return cmp.Or(cmp.Compare(a.refusedAt(), b.refusedAt()), a.Seen.Compare(b.Seen), a.stale.Last.Compare(b.stale.Last), cmp.Compare(a.ID, b.ID))
	})
	for _, r := range rows[:len(rows)/2] {
		delete(t.rows, r.ID)
	}
	t.isTruncated = true
}

// NoteWithoutMember records that a client has sent a transactional commit that names no member of the group.
func (t *Table) NoteWithoutMember(id string, by Client, at time.Time, isAtBroker bool) {
	r := t.row(id)
	if r.By != by {
		r.By = by.clone()
	}
	r.Seen, r.IsAtBroker = at, isAtBroker
}

// NoteMember records that a producer now names a member in its commits. The table forgets the producer's earlier commits without
// a member.
func (t *Table) NoteMember(id, transactionalID string) {
	if r := t.rows[id]; r != nil && r.By.TransactionalID == transactionalID {
		r.By, r.Seen = Client{}, time.Time{}
		t.dropIfEmpty(r)
	}
}

// NoteRecord updates the table with a group's stored Record, which the table keeps. The argument is nil if the group has none.
func (t *Table) NoteRecord(id string, stored *Record) {
	isNew := !t.Has(id)
	if stored == nil && isNew {
		return
	}
	r := t.row(id)
	if isNew {
		r.By, r.Seen = stored.By, time.UnixMilli(stored.At)
	}
	r.refused = stored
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

// NoteAccepted records that the group has accepted a commit for a partition. If the table's refusals of stale members name that
// partition, it forgets them, because a current member has now taken the partition over.
func (t *Table) NoteAccepted(id string, tp entity.TopicPartition) {
	if r := t.rows[id]; r != nil && r.stale.Partition == tp {
		r.stale = Refusals{}
		t.dropIfEmpty(r)
	}
}

// NoteMove notes the new owner of a group.
func (t *Table) NoteMove(id string, isAtBroker bool) {
	if r := t.rows[id]; r != nil {
		r.IsAtBroker, r.stale = isAtBroker, Refusals{}
		t.dropIfEmpty(r)
	}
}

// Forget drops a group.
func (t *Table) Forget(id string) { delete(t.rows, id) }

func (t *Table) dropIfEmpty(r *row) {
	if r.Seen.IsZero() && r.refused == nil && r.stale.Cause == 0 {
		t.Forget(r.ID)
	}
}

// MayWarn reports whether a warning about a group may be logged now. If so, it also returns how many warnings were suppressed
// since the previous one.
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
func (t *Table) AddTo(report *Report, topics TopicIDs, isExempt func(id string) bool) {
	report.IsTruncated = report.IsTruncated || t.isTruncated
	for _, r := range t.rows {
		g := r.Group
		g.IsExempt = isExempt(g.ID)
		if !g.IsAtBroker && r.refused.IsInForce(topics) {
			g.Refusals, g.Denied = r.refused.Refusals(), r.refused.Count
		}
		if g.Seen.IsZero() {
			g.By, g.Seen = g.Refusals.By, g.Refusals.Last
		}
		if g.Denied == 0 {
			g.Refusals = r.stale
		}
		report.Groups = append(report.Groups, g)
	}
}
