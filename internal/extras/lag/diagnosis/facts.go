// Package diagnosis finds what needs attention in a group. The page, the commands and the metrics all use it, so they agree.
//
// It reads nothing and has no clock. A fact that is unknown never makes a group healthy: it leads to the finding NotJudged.
//
// Some findings are inexact. After a restart, deleted markers and aborted records can count as lost records. At the first
// check, records with old timestamps can make an idle consumer count as stuck until its next commit. A share group without
// members is never judged. If the watcher polls, and a group has no offsets, the transaction that blocks it is not named.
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

// Facts describe a group. A time field is zero if the time is unknown.
type Facts struct {
	Group   string
	Members int
	IsShare bool
	// IsIgnored means that kcoord ignores the group, because of a lag rule or because it belongs to a console tool. Such a group
	// gets no findings.
	IsIgnored bool
	// LateAfter is how long a record may wait before this group counts as late. It overrides the default, Late, only if it is
	// longer. It does not delay the warnings about retention.
	LateAfter time.Duration
	// Unjudged says why the other facts may be missing or out of date. It is empty if there is no such reason.
	Unjudged      string
	MirrorProblem string
	Refusals      membercheck.Refusals
	Bootstrap     string // the address of a broker, for commands; empty: unknown

	Committed        time.Time // the time of the latest commit or reset
	Rebalanced       time.Time // the time of the latest rebalance; for an empty group, when its last member left
	RebalancingSince time.Time // when the running rebalance began; zero if there is none

	Records, Lost int64
	LostSince     time.Time     // the group has had lost records since then, or longer
	Age           time.Duration // the longest wait of an unread record; taken from its timestamp if that fits its arrival time
	Waited        time.Duration // the longest time that kcoord has seen a record wait
	LacksAges     bool          // kcoord does not compute ages, because lag.seconds.enable is false
	// WaitingSince is a lower bound for the arrival time of all unread records, even of those with an older timestamp.
	WaitingSince time.Time
	// These fields count the partitions whose lag is not fully known.
	Uncommitted, BeyondEnd, WithoutEnd, WithoutAge int
	// Unreadable counts the late partitions that have a lag of exactly one offset, in a topic that kcoord may not read. kcoord
	// cannot tell whether that offset is a record or only a transaction marker, so Age ignores it.
	Unreadable int
	// NeverAssigned counts the records in partitions that the group subscribes to, but that have no committed offset and are
	// assigned to no member.
	NeverAssigned int64

	Trend      int64 // the change of the lag, in records per minute
	HasTrend   bool
	TrendSince time.Time
	Arriving   int64   // the records that arrive per minute in the late partitions
	Advance    float64 // how fast the committed offsets have advanced since TrendSince, in records per minute
	// MinutesOfSlowestPartition is the longest catch-up time among the late partitions. Each partition's time is estimated from
	// that partition's own trend. The value may be infinite.
	MinutesOfSlowestPartition float64
	// TrendPause corrects Trend for the timing of commits. Even a group that keeps up builds lag between two commits, so timing
	// alone can add about TrendPause * Arriving to Trend. With pause(t) as the time that had passed at t since the group's latest
	// commit, TrendPause is (pause(now) - pause(TrendSince)) / (now - TrendSince).
	TrendPause float64

	// MayHaveMoved means that the facts may be out of date: a second read of the group has not confirmed that Slowest still has
	// the same offset, or that the group still has no members.
	MayHaveMoved bool

	Slowest Partition
	Blocker *Blocker // the open transaction that blocks the partition Slowest, or nil
	// PendingBlocker is an open transaction with pending offsets in the group, or nil.
	PendingBlocker *Blocker

	// RecordRetention describes the retention of one topic: the one whose unread records will be deleted first.
	RecordRetention Retention
	// OffsetRetention describes when the group's oldest offset expires. It applies only to a group without members.
	OffsetRetention Retention

	Past Past
	// IsPastUnread means that the field Past may be incomplete. The group's history may have recent resets or rebalances that
	// kcoord has not read yet.
	IsPastUnread bool
}

// Partition describes the partition in which a group is most likely to be stuck.
type Partition struct {
	Topic           string
	Number          int32
	Offset, Records int64
	Record          int64         // the offset of its first waiting record; markers and gaps may precede it
	Age             time.Duration // the age of the partition's first waiting record
	Committed       time.Time     // the time of the earliest known commit of Offset
	// StillSince is a time since which the offset has not moved. It is never earlier than the last time that the group went from
	// empty to having members.
	StillSince time.Time
	// TriedSince is a time at which the group had members and a record was waiting. The offset has not moved since then. Unlike
	// StillSince, this time stays the same when those members leave.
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
	IsInDoubt       bool
	Started         time.Time // zero: unknown
	Obstacle        string    // why a decided transaction still lacks a marker, or empty; see txn.Explanation
}

// Retention says when records or offsets are deleted.
type Retention struct {
	Topic string // set only for the retention of records
	// Since is the time at which the retention period began.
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
	// ToolCommit is the time of the latest commit that came from a tool rather than from a consumer.
	ToolCommit time.Time
	Rebalances []Rebalance // the recent ones, oldest first
}

// Progress describes the partition Facts.Slowest.
type Progress struct {
	Reader       Client    // the member to which the partition is assigned
	StillSince   time.Time // the partition has had its current offset since then, or longer
	MembersSince time.Time // the group has had members since then, or longer
	// EarlierOffset is the offset that the group had in the partition at the time Earlier.
	Earlier       time.Time
	EarlierOffset int64
}

// Rebalance describes one rebalance, or Count rebalances that are alike.
type Rebalance struct {
	At      time.Time
	Count   int
	By      Client
	Cause   string
	Members int // the number of members after the rebalance
}
