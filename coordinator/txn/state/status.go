package state

import "slices"

// Status is the state of a transaction. It has the same numbers as in Kafka's TransactionLogValue.
type Status uint8

const (
	// Empty: the id was initialised, and no transaction has begun since then.
	Empty Status = iota
	// Ongoing: a transaction is open. Its producer, its timeout or another producer will end it.
	Ongoing
	// PrepareCommit and PrepareAbort: the transaction is decided, and markers are missing.
	PrepareCommit
	PrepareAbort
	// CompleteCommit and CompleteAbort: every partition has its marker.
	CompleteCommit
	CompleteAbort
	// Dead: the id has expired. A tombstone is written instead of this state.
	Dead
	// PrepareEpochFence: in Kafka, a producer is being fenced before its transaction is aborted. kcoord does both in
	// one step, so this state is never written.
	PrepareEpochFence
)

// statusNames are Kafka's names.
var statusNames = [...]string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead", "PrepareEpochFence"}

// statusBefore lists the allowed previous states of each state. Every transition is checked against this table, even after a
// restore. PrepareCommit leads only to CompleteCommit, so a commit is final.
var statusBefore = [...][]Status{
	Empty:   {Empty, CompleteCommit, CompleteAbort},
	Ongoing: {Ongoing, Empty, CompleteCommit, CompleteAbort},
	// A Prepare state may follow itself. That transition records that some of the markers are written.
	PrepareCommit: {Ongoing, PrepareCommit},
	// In transaction version 2 a producer may abort without an open transaction, because it may not know whether one
	// has begun (KIP-890).
	PrepareAbort:      {Ongoing, PrepareAbort, Empty, CompleteCommit, CompleteAbort},
	CompleteCommit:    {PrepareCommit},
	CompleteAbort:     {PrepareAbort},
	Dead:              {Empty, CompleteCommit, CompleteAbort},
	PrepareEpochFence: {},
}

func (s Status) String() string { return statusNames[s] }

// Follows reports whether a transaction may change to state s from the given earlier state.
func (s Status) Follows(before Status) bool { return slices.Contains(statusBefore[s], before) }

// Preparing reports whether markers are missing. Until they are written, no other transaction can begin.
func (s Status) Preparing() bool { return s == PrepareCommit || s == PrepareAbort }

// Aborted reports whether the decision was to abort.
func (s Status) Aborted() bool { return s == PrepareAbort || s == CompleteAbort }

// Open reports whether the transaction blocks consumers with isolation.level=read_committed.
func (s Status) Open() bool { return s == Ongoing || s.Preparing() }

// Written reports whether records can have this state.
func (s Status) Written() bool { return s < Dead }

// StatusOf returns the state that has the given name in Kafka.
func StatusOf(name string) (Status, bool) {
	i := slices.Index(statusNames[:], name)
	return Status(max(i, 0)), i >= 0
}
