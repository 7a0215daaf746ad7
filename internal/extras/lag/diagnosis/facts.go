// Package diagnosis finds what needs attention in a group. The page, the commands and the metrics all use it, so they agree.
//
// It reads nothing and has no clock. A fact that is unknown never makes a group healthy: it leads to the finding NotJudged.
//
// Some findings are inexact. After a restart, deleted markers and aborted records can count as lost records. At the first
// look, records with old timestamps can make an idle consumer stuck until its next commit. A share group without members is
// never judged. A polling watch does not name the transaction that blocks a group without offsets.
// If a group has its own Facts.LateAfter, its count of rebalances restarts whenever it is empty. So its only consumer can keep
// crashing without a finding until the group is late.
//
// These terms are used:
//
//   - A group is late if a record has waited for Late, or for the group's Facts.LateAfter if that is longer. Package lag calls
//     such a group overdue.
//   - An offset stands if it does not move although a record waits.
//   - A group is stuck if it has consumers, and a late offset stands. It is deserted if it is late and its consumers have gone.
//     In both cases it is stalled. After maxAbsence, a deserted group is abandoned instead.
//   - An outsider is a consumer that commits without being a member, because it assigns its partitions itself.
//   - Grace is the time that new members get to move an offset, before their group counts as stuck.
package diagnosis

import (
	"time"

	"github.com/kcoord/kcoord/internal/model/membercheck"
)

// Facts describe a group. A zero time is unknown.
type Facts struct {
	Group   string
	Members int
	IsShare bool
	// IsIgnored means that the group has no findings.
	IsIgnored bool
	// LateAfter replaces Late if it is longer. It does not delay the warnings about retention.
	LateAfter time.Duration
	// Unjudged says why the other facts may be missing or out of date, or is empty.
	Unjudged      string
	MirrorProblem string
	Refusals      membercheck.Refusals
	Bootstrap     string // the address of a broker, for commands; empty: unknown

	Committed        time.Time // of the latest commit or reset
	Rebalanced       time.Time // without members, this is when the last one left
	RebalancingSince time.Time // zero: no rebalance runs

	Records, Lost int64
	LostSince     time.Time     // the group has had lost records since then, or longer
	Age           time.Duration // the longest wait of a record; its timestamp counts if that agrees with its arrival
	Waited        time.Duration // the longest time that kcoord has seen a record wait
	LacksAges     bool          // kcoord does not look for ages
	// WaitingSince is the earliest time at which any waiting record can have arrived. The record's timestamp may be older than
	// that.
	WaitingSince time.Time
	// These fields count the partitions whose lag is not fully known.
	Uncommitted, BeyondEnd, WithoutEnd, WithoutAge int
	// Unreadable counts the partitions in which a single old offset waits, and kcoord may not read the topic. That offset may be
	// a transaction marker, so Age ignores it.
	Unreadable int
	// NeverAssigned counts the records in those subscribed partitions that have neither an offset nor a member.
	NeverAssigned int64

	Trend      int64 // in records per minute
	HasTrend   bool
	TrendSince time.Time
	Arriving   int64   // records per minute, in the late partitions
	Advance    float64 // of the committed offsets during the trend, in records per minute
	// MinutesOfSlowestPartition is the longest time that a late partition needs to catch up at its own pace. It may be infinite.
	MinutesOfSlowestPartition float64
	// TrendPause says how much the time since the latest commit has grown during the trend's period, as a fraction of that
	// period.
	TrendPause float64

	// MayHaveMoved means that a second read has not confirmed the offset of Slowest, or the lack of members.
	MayHaveMoved bool

	Slowest Partition
	Blocker *Blocker // of the partition Slowest; may be nil
	// PendingBlocker is an open transaction with pending offsets in the group, or nil.
	PendingBlocker *Blocker

	// RecordRetention is that of the topic whose waiting records are closest to their deletion.
	RecordRetention Retention
	// OffsetRetention is that of the oldest offset of a group without members.
	OffsetRetention Retention

	Past Past
	// IsPastUnread means that the group's history has recent resets or rebalances that were not read into Past.
	IsPastUnread bool
}

// Partition is the partition of a group that is most likely stuck.
type Partition struct {
	Topic           string
	Number          int32
	Offset, Records int64
	Record          int64         // the offset of its first waiting record; markers and gaps may precede it
	Age             time.Duration // of its first waiting record
	Committed       time.Time     // the earliest known commit of this offset
	// StillSince is a time since which the offset has not moved, and the group has not gained its first member.
	StillSince time.Time
	// TriedSince is a time at which the group had members, and since which the offset has not moved although a record waited.
	// Unlike StillSince, it stays the same when those members leave.
	TriedSince time.Time
	// Others counts the group's other late partitions whose offset does not move.
	Others int
	// IsUnassigned means that the group has members, and that none of them has the partition.
	IsUnassigned bool
}

// Blocker is an open transaction that a group waits for.
type Blocker struct {
	TransactionalID string // empty: unknown
	ProducerID      int64  // -1: unknown
	IsAtBroker      bool
	Started         time.Time // zero: unknown
	Obstacle        string    // see txn.Explanation
}

// Retention says when records or offsets are deleted.
type Retention struct {
	Topic string // only for records
	// Since is the time from which the retention counts.
	Since time.Time
	Time  time.Duration // 0: no limit, or unknown
	// Unknown says why the retention time is unknown, or is empty.
	Unknown string
}

// Client is a member of a group.
type Client struct{ ID, Host string }

// Past has the facts from a group's history. The zero value means that there are none.
type Past struct {
	Progress
	Reset Reset
	// ToolCommit is the time of the latest commit that came from no consumer.
	ToolCommit time.Time
	Rebalances []Rebalance // the recent ones, oldest first
}

// Progress describes the partition Facts.Slowest.
type Progress struct {
	Reader       Client    // the member that has it
	StillSince   time.Time // it has had its current offset since then, or longer
	MembersSince time.Time // the group has had members since then, or longer
	// The partition had the offset EarlierOffset at the time Earlier.
	Earlier       time.Time
	EarlierOffset int64
}

// Rebalance is a rebalance, or several equal ones.
type Rebalance struct {
	At      time.Time
	Count   int
	By      Client
	Cause   string
	Members int // afterwards
}
