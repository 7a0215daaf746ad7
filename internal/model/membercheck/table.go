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
	// Denied counts the commits that were refused because they named no member. It is reset when the operator runs `kcoord groups
	// cure`, or when the group's transactions commit again.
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
	refused  *Record // the result of Record.shrunk for the group's Record, or nil if it has none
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

// NoteRecord updates the table with a group's stored Record. The argument stored is nil if the group has none. The result is true
// if kcoord has begun or stopped withholding the group's offsets from consumers. While kcoord withholds them, the result is also
// true if the offsets to which the group must go back may have changed.
func (t *Table) NoteRecord(id string, stored *Record) (hasHoldChanged bool) {
	isNew := !t.Has(id)
	if stored == nil && isNew {
		return false
	}
	r := t.row(id)
	before := r.hold()
	if stored == nil {
		r.refused = nil
		t.dropIfEmpty(r)
		return r.hold() != before
	}
	r.refused = stored.shrunk()
	if isNew {
		r.By, r.Seen = r.refused.By, time.UnixMilli(r.refused.At)
	}
	return r.hold() != before
}

// holdState describes a group whose offsets kcoord withholds from its consumers. Its fields decide to which earlier offsets the
// group must go back. It is zero for other groups.
type holdState struct {
	isHeld, isPreceded bool
	began              int64
}

func (r *row) hold() holdState {
	if r.refused == nil || !r.refused.IsHeld() {
		return holdState{}
	}
	return holdState{true, r.refused.IsPreceded, r.refused.Began}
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
		if r.refused != nil && !g.IsAtBroker {
			g.Refusals = r.refused.WithoutEnded(topics).Refusals()
		}
		if g.Seen.IsZero() {
			g.By, g.Seen = g.Refusals.By, g.Refusals.Last
		}
		if !g.Refusals.HasResumed {
			g.Denied = g.Refusals.Count
		}
		switch {
		case g.Denied == 0 && r.stale.Cause != 0:
			passed := g.Refusals
			g.Refusals = r.stale
			if !passed.Passed.IsZero() {
				g.Refusals.Passed, g.Refusals.Partition = passed.Passed, passed.Partition
			}
		case g.IsExempt && g.Refusals.Cause == NoMember:
			g.Refusals.Cause = NotRestarted
		}
		report.Groups = append(report.Groups, g)
	}
}
