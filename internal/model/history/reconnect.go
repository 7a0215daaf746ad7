package history

import "time"

// HasFetched is a bit that callers of NewCommitter add to the number of a connection. It means that the client may have fetched
// offsets on that connection. A consumer fetches offsets when it starts, and may then jump over deleted records. It does not
// fetch them when it only reconnects.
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

// Presume records c as the last committer, unless the habit already has one.
func (h *Habit) Presume(c Committer) {
	if !h.HasCommitter() {
		h.setCommitter(c)
	}
}

// AwaitsNext reports whether the next commit must be stored as an event if it comes from c. That is the case if restore.Judge
// needs the next commit in order to classify the previous one.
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

// IsSettledWith reports whether c made the latest commit that moved the offset, and restore.Judge can classify that commit
// without seeing the next one.
func (h Habit) IsSettledWith(c Committer) bool {
	return h.IsOf(c) && h.flags&(awaitsNewCommitter|awaitsAny) == 0
}

// IsUsual reports whether a commit that advances the offset by step records has about the usual size. It may be up to JumpFactor
// times larger or smaller.
func (h Habit) IsUsual(step int64) bool {
	usual := h.step.Records()
	return usual > 0 && max(step, usual)/JumpFactor <= min(step, usual)
}

// Reconnect records that the last committer has moved to a new connection, so that its commits there count as those of the same
// client. It does nothing unless IsSettledWith(earlier) is true.
func (h *Habit) Reconnect(earlier, now Committer) {
	if h.IsSettledWith(earlier) {
		h.session = now.session
	}
}
