package history

import "time"

// HasFetched is a flag in the argument connection of NewCommitter. It means that the client may have fetched offsets on that
// connection. This tells a restart from a reconnect: a consumer fetches offsets when it starts, but not when it only reconnects.
// The difference matters because a consumer that starts may jump over deleted records.
const HasFetched = 1 << 63

// MaxStartPause applies when kcoord starts. It is the longest pause between a group's last commit before the start and its first
// commit afterwards, if both are to count as commits of the same consumer. The value is Flink's default timeout for a checkpoint.
const MaxStartPause = 10 * time.Minute

// MayContinue reports whether c can be the same process as an earlier committer, on a new connection.
func (c Committer) MayContinue(earlier Committer) bool {
	if !c.mayHaveReconnected || c.isMember || earlier.isMember {
		return false
	}
	return c.client == earlier.client && c.host == earlier.host && c.session != earlier.session
}

// IsOf reports whether c is the committer that last changed the offset.
func (h Habit) IsOf(c Committer) bool {
	return h.relationTo(c.client, c.session, c.isMember) == SameCommitter
}

// HasCommitter reports whether the last committer is known.
func (h Habit) HasCommitter() bool { return h.client != 0 }

// Presume records c as the client that last committed the partition's offset. It does nothing if h already has a committer.
func (h *Habit) Presume(c Committer) {
	if !h.HasCommitter() {
		h.setCommitter(c)
	}
}

// AwaitsNext reports whether the partition's next commit must be stored as an event if c sends it. restore.Judge cannot classify
// some commits until it sees the following one, so that following commit must be stored too.
func (h Habit) AwaitsNext(c Committer) bool {
	return h.flags&awaitsAny != 0 || h.flags&awaitsNewCommitter != 0 && !h.IsOf(c)
}

// Usual returns by how many records an ordinary commit advances the offset, or 0 if that is unknown.
func (h Habit) Usual() int64 { return h.step.Records() }

// LimitUsual lowers the result of Usual to the given number of records, or sets it if it is unknown. It ignores a number that is
// not positive.
func (h *Habit) LimitUsual(records int64) {
	if records > 0 && (h.step == 0 || records < h.Usual()) {
		h.step = StepOf(records)
	}
}

// IsSettledWith reports whether two things are true. First, c sent the latest commit that moved the offset. Second, restore.Judge
// needs no later commit to classify that commit.
func (h Habit) IsSettledWith(c Committer) bool {
	return h.IsOf(c) && h.flags&(awaitsNewCommitter|awaitsAny) == 0
}

// IsUsual reports whether a commit that advances the offset by step records has about the usual size. It may be up to JumpFactor
// times larger or smaller.
func (h Habit) IsUsual(step int64) bool {
	usual := h.step.Records()
	return usual > 0 && max(step, usual)/JumpFactor <= min(step, usual)
}

// Reconnect records that a client has moved to a new connection. The arguments earlier and now identify that client on its old
// and its new connection. Afterwards, h treats commits from now as commits of the same client. Reconnect does nothing unless
// IsSettledWith(earlier) is true.
func (h *Habit) Reconnect(earlier, now Committer) {
	if h.IsSettledWith(earlier) {
		h.session = now.session
	}
}
