package history

import (
	"slices"
	"time"
)

// None is the offset of a partition without a committed offset.
const None = -1

// Event is an entry in the history of a group or a transactional id.
type Event struct {
	At   time.Time // in whole milliseconds
	Kind Kind
	By   Actor
	// Detail says more about the cause, in a few words: "undo", "the topic was deleted", "ILLEGAL_GENERATION". It is meant for
	// people. Code should use Origin and Verdict instead.
	Detail string
	// Count is how many equal events this one stands for. A Count of 0 means one event. At is the time of the latest of them.
	Count     int
	Changes   []Change   // sorted by topic and partition
	Rebalance *Rebalance // only for the kind Rebalanced
	Txn       *Txn       // only for the events of a transactional id
	// IsCommit means that the event is a client's commit. Its stored Kind is then only a first guess, which restore.Judge may
	// correct.
	IsCommit bool
	// Since is the start of the period that the history lacks, for the kinds Restored and Gap. For an event that a poll of the
	// broker has found, it is the time of the previous poll. Zero means unknown.
	Since  time.Time
	Source Source
	// Presumed is kcoord's guess at the sender, for a group that the broker owns. It stands in for By, because the broker's log
	// does not say who sent a request. Never show Presumed as the author.
	//
	// The guess is the member that had the partitions, or the member that joined or left. For a commit without such a member,
	// Presumed serves only to tell different senders apart.
	Presumed Actor
	// Successor is set for a refused commit. It is the member that owned one of the commit's partitions when the commit was
	// refused. It is zero if that is unknown.
	Successor Actor
	// Starts lists the log start offsets that an earlier commit has jumped over. A stored event with Starts has no other purpose:
	// it has the kind Committed, and no changes. restore.Judge attaches the offsets to the earlier commit, and reports that
	// commit as a Jump.
	Starts []LogStart
	// Dismisses lists the events that a Dismissal covers. It uses ids instead of a time, so that a wrong clock cannot make it
	// cover a later event.
	Dismisses []EventID
	// IsDismissed is never stored. It is a result of restore.Judge.
	IsDismissed bool
	// Place is the event's position in the log that stores it. It is set when the event is read from the history: see SetPlace.
	Place Place
	// Verdict, Doubt and Standing are never stored. They are results of restore.Judge.
	Verdict  Verdict
	Doubt    Doubt
	Standing Standing
}

// EventID identifies an event among the events of its group. Ids are stored, so the formula in Event.ID must never change.
type EventID int64

// ID returns the id of an event that was read from the history. The id changes when a repetition of the event is counted in the
// same record.
func (e *Event) ID() EventID {
	const timeBits = 42
	return EventID(e.At.UnixMilli() ^ int64(e.Place.Sequence<<timeBits))
}

// Standing says how sure kcoord is that an event was more than a consumer's ordinary work.
type Standing uint8

const (
	// Fact means that the event was certainly not a consumer's normal progress. Only such events lead to findings, alerts and
	// advice.
	Fact Standing = iota
	// Suspicion is a commit that may be an accident. The history shows it, and its Detail says "may have".
	Suspicion
	// Ordinary means that a commit looks like a consumer's normal progress. Such a commit is listed only when an operator asks
	// for an undo. The operator may need to undo it, because a tool can behave like a consumer.
	Ordinary
)

// Source says how kcoord has learned of an event. The values are stored, so they never change.
type Source uint8

const (
	Coordinated Source = iota // kcoord was the coordinator, and saw the event itself
	BrokerLog                 // kcoord has read the event from __consumer_offsets
	BrokerPoll                // kcoord has compared two answers of the broker, so the event may stand for several changes
)

// Sender returns the actor that counts as the sender when kcoord judges a commit. That is Presumed for a commit at the broker,
// and By for all other events.
func (e *Event) Sender() *Actor {
	if e.Source != Coordinated && e.IsCommit {
		return &e.Presumed
	}
	return &e.By
}

// GoesBack reports whether the event moves an offset to an earlier one.
func (e *Event) GoesBack() bool {
	return slices.ContainsFunc(e.Changes, func(c Change) bool { return 0 <= c.After.Offset && c.After.Offset < c.Before.Offset })
}

// EndsLostTime reports whether the event marks the end of a period that the history does not cover.
func (e *Event) EndsLostTime() bool { return e.Kind == Restored || e.Kind == Gap }

// Doubt says how certain it is that an event is not just the normal progress of consumers. It decides whether kcoord may choose
// the event as the one to undo.
type Doubt uint8

const (
	Certain  Doubt = iota
	Likely         // the event does not look like a consumer's progress
	Possible       // the event may just as well be a consumer's progress
)

// Actor is the client or operator behind an event. Unknown fields are empty. The zero value stands for kcoord itself. But if the
// event happened at the broker, it stands for an unknown client.
type Actor struct {
	Principal       string
	User            string // the name that kcoord's own commands send; not verified
	ClientID        string
	Host            string
	MemberID        string
	Generation      int32 // the generation or member epoch; only valid with a MemberID
	TransactionalID string
	Command         Command
}

// Command identifies one run of one of kcoord's own commands. It is zero for other clients, and not verified.
type Command struct {
	ID     int64
	Groups int32 // how many groups the command has tried to change
}

// Change is the change of one partition's offset. In a periodic sample of the offsets, After is set, but Before is not.
type Change struct {
	Topic         string
	Partition     int32
	Before, After Position
	Context
}

// Position is a committed offset.
type Position struct {
	Offset      int64     // None if there is no offset
	Committed   time.Time // zero: unknown
	LeaderEpoch int32     // -1: unknown
	Metadata    string    // may be missing in a periodic sample of the offsets
	TopicID     [16]byte  // zero: unknown
}

// RemovedByDowngrade is the Cause of a Rebalance in which a forced downgrade has removed all members of a consumer group. The
// text is stored, so it never changes.
const RemovedByDowngrade = "a forced downgrade removed all members"

// Rebalance is a finished or interrupted rebalance. Event.By is the member that caused it, and Event.At is its end.
type Rebalance struct {
	Cause         string
	Reason        string // the client's own explanation
	Duration      time.Duration
	Generation    int32
	MemberCount   int
	Late          int // members that were removed because they did not join in time
	IsInterrupted bool
	// Joined and Left are the ids of the members that came and went since the previous rebalance. Long lists are cut.
	Joined, Left []string
	// LeftBecause says why each member in Left has gone, in a phrase such as "sent no heartbeat in time". The broker's log has no
	// such reasons.
	LeftBecause map[string]string
}
