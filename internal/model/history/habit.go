package history

import (
	"iter"
	"math/bits"
	"time"
)

// Committer identifies the sender of commits by short hashes.
type Committer struct {
	// client is a hash of the principal and the client id. It does not include the host, because the host often changes when a
	// client restarts.
	client uint16
	// session tells the members with the same client id apart. For a client that is not a member, it identifies the connection.
	session          uint16
	isMember, isTool bool

	// Only MayContinue uses these two fields. host is a hash of the client's host. mayHaveReconnected is true if the client has
	// its own client id, and has not fetched offsets on this connection (see HasFetched). The id of a tool and a library's
	// default id do not count as the client's own.
	host               uint16
	mayHaveReconnected bool
}

// NewCommitter returns the Committer for a client that is not a member of the group.
func NewCommitter(by *Actor, connection uint64) Committer {
	c := Committer{client: max(hash(by.Principal, by.ClientID), 1), session: uint16(connection), isTool: by.HasToolID(), host: hash(by.Host)}
	c.mayHaveReconnected = connection&HasFetched == 0 && !c.isTool && !by.hasDefaultID()
	return c
}

// AsMember returns the same client as a member of the group.
func (c Committer) AsMember(id string) Committer {
	c.session, c.isMember = hash(id), true
	return c
}

// hash is FNV-1a, folded to 16 bits.
func hash(texts ...string) uint16 {
	const basis, prime = 2166136261, 16777619
	h := uint32(basis)
	for _, s := range texts {
		for i := range len(s) {
			h = (h ^ uint32(s[i])) * prime
		}
		h *= prime
	}
	return uint16(h ^ h>>16)
}

// Commit has the facts about a commit that Habit.Follow needs.
type Commit struct {
	By Committer
	At time.Time
	// HadMembers means that the group has had members, but the commit's sender is not a member.
	HadMembers bool
	// IsPending means that the commit takes effect later, with its transaction.
	IsPending bool
	// HasClientTime means that the client has chosen the time of the offset, as version 1 of OffsetCommit allows.
	HasClientTime bool
	// Edit says how the commit changes the leader epoch and the metadata. It matters only if the offset stays the same.
	Edit Edit
}

// MayBeOrdinary reports whether a commit with these causes may be a consumer's ordinary progress. Such a commit may be left out
// of the history.
func (c *Commit) MayBeOrdinary(causes Cause) bool {
	return causes&(GoesBack|LooksLikeTool) == 0 && (c.IsPending || !c.By.isTool)
}

// Habit remembers who commits offsets for a partition, and how far a commit usually advances. It selects the commits that the
// history records as events: those that move the offset back, come from another committer than before, or move much further than
// before. It also selects a tool's commit that changes only the metadata or the leader epoch (see Edit). restore.Judge decides
// later what these commits were.
//
// In kcoord's own groups, a Habit is kept only in memory, and the zero value means unknown. For an unknown habit, package group
// judges all partitions of the commit together, and records no event if the commit is ordinary.
//
// Two counters of recent events limit the number of further events. Each counter goes down by one at a fixed interval (the
// constant period). Different causes have different limits, so that a common cause cannot hide a rare one.
type Habit struct {
	client, session      uint16 // copied from the latest Committer; client is 0 if the committer is unknown
	step                 Step   // the usual advance of a commit; it rises faster than it falls
	newCommitters, jumps uint8  // the two counters of recent events
	flags                habitFlags
}

// Bits encodes the habit as a number. The watcher stores this number, so its layout must never change.
func (h Habit) Bits() uint64 {
	return uint64(h.client) | uint64(h.session)<<16 | uint64(h.step)<<32 | uint64(h.newCommitters)<<40 | uint64(h.jumps)<<48 | uint64(h.flags)<<56
}

// HabitOf is the reverse of Habit.Bits.
func HabitOf(b uint64) Habit {
	return Habit{uint16(b), uint16(b >> 16), Step(b >> 32), uint8(b >> 40), uint8(b >> 48), habitFlags(b >> 56)}
}

// IsJump reports whether advancing the offset by step records is much more than this partition's commits usually do.
func (h Habit) IsJump(step int64) bool { return IsJump(step, h.Usual()) }

// IsJump reports whether a commit advances an offset much further than usual. Both arguments are numbers of records.
func IsJump(step, usual int64) bool { return step > MinJump && step/JumpFactor > usual }

type habitFlags uint8

const (
	byMember      habitFlags = 1 << iota // the latest committer was a member
	isDated                              // see Context.IsDated
	hasClientTime                        // see Commit.HasClientTime
	hasMoved                             // the latest commit has moved the offset, or is a tool's Edit
	isNoted                              // the latest commit has an event
	// The commit that follows a recorded one shows whether the sender keeps committing, and at which pace. So these flags make
	// the history record that next commit, even if the Habit's limits on events are reached.
	awaitsNewCommitter // record the next commit if it has another committer
	awaitsAny          // record the next commit in any case
)

// period is the time in which each counter of a Habit goes down by one.
const period = 30 * time.Minute

// These constants limit how often the history records a change of the committer. It records a commit for that reason only while
// Habit.newCommitters is below the limit for the sender. The sender is a new session (the same client on another connection or as
// another member), a new client, or a tool.
const (
	maxNewSessions = 8 // also applies when a tool commits again on the same connection
	maxNewClients  = 16
	maxTools       = 32
)

// A commit is a jump if it advances the offset by more than MinJump records, and by more than JumpFactor times the usual amount.
// After freeJumps recent jumps, the required factor grows.
const (
	JumpFactor = 4
	MinJump    = 16
	freeJumps  = 4
)

// Cause is a set of reasons why a commit needs an event in the history.
type Cause uint8

const (
	// GoesBack means that the commit moves the offset back. A Habit never limits the events for such commits, because a restore
	// of offsets relies on them. See Journal.Repeat.
	GoesBack Cause = 1 << iota
	// LooksLikeTool means that a client with a tool's client id has replaced the previous committer, or that a non-member has
	// replaced a member.
	LooksLikeTool
	isNewCommitter // another committer has taken over, or a tool commits again
	isJump         // the step is much larger than the usual one
	needsContext   // restore.Judge needs this commit as context; it counts against no limit
)

// Follow returns the habit after the commit c, and the reasons why the history must record c as an event. The arguments from and
// to are the partition's previous and new offsets, and committed is the time of the previous offset. If Follow returns a reason
// for any partition of c, the caller must call Note on the habits of all partitions of c.
func (h Habit) Follow(c *Commit, from, to int64, committed time.Time) (Habit, Cause) {
	if h.newCommitters|h.jumps != 0 && h.flags&hasClientTime == 0 {
		const ms = int64(period / time.Millisecond)
		periods := uint8(min(max(c.At.UnixMilli()/ms-committed.UnixMilli()/ms, 0), 255))
		h.newCommitters, h.jumps = h.newCommitters-min(h.newCommitters, periods), h.jumps-min(h.jumps, periods)
	}
	h.flags &^= isDated | hasClientTime | hasMoved | isNoted
	if c.HasClientTime {
		h.flags |= hasClientTime
	} else if !c.IsPending {
		h.flags |= isDated
	}
	var cause Cause
	switch {
	case from != to:
		cause = h.causeOf(c, from, to)
	case from >= 0 && h.isEditOfTool(c):
		cause = isNewCommitter | LooksLikeTool
	default: // keep the previous committer: after a reset, an idle consumer commits the same offset again, and must not count as the reset's sender
		return h, 0
	}
	if 0 <= from && from < to && cause&LooksLikeTool == 0 {
		h.step = h.step.follow(StepOf(to - from))
	}
	h.setCommitter(c.By)
	h.flags = h.flags&^(awaitsNewCommitter|awaitsAny) | hasMoved
	return h, cause
}

func (h *Habit) setCommitter(c Committer) {
	h.client, h.session, h.flags = c.client, c.session, h.flags&^byMember
	if c.isMember {
		h.flags |= byMember
	}
}

// isEditOfTool reports whether a commit that changes only the offset's metadata seems to come from a tool. New metadata alone is
// no evidence, because some applications replace it with each commit, even without being members. But a tool that knows nothing
// of the metadata erases it.
func (h *Habit) isEditOfTool(c *Commit) bool {
	if c.Edit == NoEdit || c.IsPending || h.newCommitters >= maxTools {
		return false
	}
	relation := h.relationTo(c.By.client, c.By.session, c.By.isMember)
	if relation == SameCommitter {
		return c.By.isTool && c.Edit == ErasesMetadata
	}
	return h.isTool(c, relation) || (!c.By.isMember && c.Edit == ErasesMetadata)
}

// isTool reports whether a commit has a tool's client id, or comes from outside a group whose members have committed before. Tools
// use no transactions.
func (h *Habit) isTool(c *Commit, relation Relation) bool {
	isOutsider := c.HadMembers && (h.flags&byMember != 0 || relation == UnknownCommitter)
	return !c.IsPending && (c.By.isTool || isOutsider)
}

// causeOf returns the reasons why a commit that moves the offset needs an event in the history, or 0 if there are none.
func (h *Habit) causeOf(c *Commit, from, to int64) (cause Cause) {
	relation := h.relationTo(c.By.client, c.By.session, c.By.isMember)
	isTool := h.isTool(c, relation)
	var limit uint8
	switch {
	case isTool && relation != SameCommitter:
		limit = maxTools
	case isTool, relation == NewSession:
		limit = maxNewSessions
	case relation != SameCommitter:
		limit = maxNewClients
	}
	if h.newCommitters < limit {
		cause |= isNewCommitter
	}
	if to < from {
		cause |= GoesBack
	} else if step := to - from; from >= 0 && step > MinJump && step>>((max(h.jumps, freeJumps)-freeJumps)/2)/JumpFactor > h.step.Records() {
		cause |= isJump
	}
	mustShowCommitter := relation != SameCommitter && (h.flags&awaitsNewCommitter != 0 || to < from)
	if h.flags&awaitsAny != 0 || mustShowCommitter {
		cause |= needsContext
	}
	if isTool && cause != 0 && (relation != SameCommitter || to < from) {
		cause |= LooksLikeTool
	}
	return cause
}

func (h *Habit) relationTo(client, session uint16, isMember bool) Relation {
	switch {
	case h.client == 0 || client == 0:
		return UnknownCommitter
	case h.client != client || isMember != (h.flags&byMember != 0):
		return NewClient
	case h.session != session:
		return NewSession
	}
	return SameCommitter
}

// Note tells the habit that the history has recorded a commit. It raises the counters that limit how many more commits are
// recorded. The caller calls it for each partition of the commit, so that the limits hold however many partitions a commit has.
func (h *Habit) Note(causes Cause) {
	const most = 200
	var flags habitFlags
	if causes&isNewCommitter != 0 {
		h.newCommitters, flags = min(h.newCommitters+1, most), awaitsNewCommitter
	}
	if causes&isJump != 0 {
		h.jumps = min(h.jumps+1, most)
	}
	isNewTool := causes&isNewCommitter != 0 && causes&LooksLikeTool != 0
	if causes&isJump != 0 || isNewTool {
		flags = awaitsAny
	}
	if h.flags&hasMoved != 0 && causes != GoesBack {
		h.flags |= flags | isNoted
	}
}

// IsUnusual reports whether the history must record the latest commit. A move back alone does not make it true. It is also true
// for the zero Habit, which knows nothing about earlier commits.
func (h Habit) IsUnusual() bool { return h.flags&isNoted != 0 || h == Habit{} }

// Context returns the facts that the history stores with a change of the offset, so that the change can be judged later. The
// receiver is the Habit before the change, and next is the Habit after it.
func (h Habit) Context(next Habit) Context {
	return Context{h.relationTo(next.client, next.session, next.flags&byMember != 0), h.step, h.flags&isDated != 0}
}

// SharedHabit merges the habits of several partitions into one that can be used for all of them.
func SharedHabit(all iter.Seq[*Habit]) (shared Habit) {
	isFirst := true
	for h := range all {
		if isFirst {
			shared, isFirst = *h, false
		}
		if h.client != shared.client || h.session != shared.session {
			shared.client = 0
		}
		shared.step, shared.newCommitters, shared.jumps = max(shared.step, h.step), max(shared.newCommitters, h.newCommitters), max(shared.jumps, h.jumps)
		shared.flags = shared.flags&h.flags | (shared.flags|h.flags)&hasClientTime
	}
	return shared
}

// Context is what a partition's Habit knew before a change of the offset. The zero value means that nothing was known.
type Context struct {
	Committer Relation // how the sender relates to the previous committer; set only for a commit
	Usual     Step     // how far the previous commits usually advanced the offset
	// IsDated means that Before.Committed is the time at which the offset took effect, by kcoord's clock.
	IsDated bool
}

// Relation says how a committer relates to the partition's previous committer. Relation values are stored on disk, so they must
// never change.
type Relation uint8

const (
	UnknownCommitter Relation = iota
	SameCommitter
	NewSession // the same principal and client id, but another member or connection
	NewClient
)

// Step is how far a commit advances an offset, in records, rounded down to three significant bits. 0 means unknown. Steps are
// stored on disk.
type Step uint8

// StepOf rounds a number of records down to a Step. The number must be positive.
func StepOf(records int64) Step {
	if records < 8 {
		return Step(records)
	}
	length := bits.Len64(uint64(records))
	return Step(4*(length-2)) + Step(records>>(length-3)&3)
}

// Records is the reverse of StepOf.
func (s Step) Records() int64 {
	if s < 8 {
		return int64(s)
	}
	return int64(4+s&3) << min(s/4-1, 60)
}

// follow returns how far commits usually advance the offset, updated with one more commit. A single jump raises the result at
// most fourfold, so that one jump cannot hide the next.
func (s Step) follow(next Step) Step {
	const fourfold = 8
	switch {
	case s == 0:
		return next
	case next >= s:
		return s + min(next-s, fourfold)
	}
	return s - max((s-next)/4, 1)
}
