package history

import "time"

// HasFetched is a bit that callers of NewCommitter add to the number of a connection. It means that the client may have fetched
// offsets on that connection. A consumer fetches offsets when it starts, and may then jump over deleted records. It does not
// fetch them when it only reconnects.
const HasFetched = 1 << 63

// MaxStartPause is the longest time between a group's commits before and after a start of kcoord, if both count as the work of one
// consumer. It is Flink's default timeout for a checkpoint.
const MaxStartPause = 10 * time.Minute

// MayContinue reports whether c can be the same process as an earlier committer, on a new connection.
func (c Committer) MayContinue(earlier Committer) bool {
	if !c.mayHaveReconnected || c.isMember || earlier.isMember {
		return false
	}
	return c.client == earlier.client && c.host == earlier.host && c.session != earlier.session
}

// IsOf reports whether a committer was the last one to move the offset.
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

// AwaitsNext reports whether a next commit from c needs an event, because restore.Judge needs it to judge the latest commit.
func (h Habit) AwaitsNext(c Committer) bool {
	return h.flags&awaitsAny != 0 || h.flags&awaitsNewCommitter != 0 && !h.IsOf(c)
}

// Usual returns the records of an ordinary commit, or 0 if they are unknown.
func (h Habit) Usual() int64 { return h.step.Records() }

// LimitUsual lowers the usual step to a positive number of records, or sets it if it is unknown.
func (h *Habit) LimitUsual(records int64) {
	if records > 0 && (h.step == 0 || records < h.Usual()) {
		h.step = StepOf(records)
	}
}

// IsSettledWith is like IsOf, but it is false while restore.Judge needs the next commit to judge the latest one.
func (h Habit) IsSettledWith(c Committer) bool {
	return h.IsOf(c) && h.flags&(awaitsNewCommitter|awaitsAny) == 0
}

// IsUsual reports whether a forward step differs from the usual one by at most JumpFactor.
func (h Habit) IsUsual(step int64) bool {
	usual := h.step.Records()
	return usual > 0 && max(step, usual)/JumpFactor <= min(step, usual)
}

// Reconnect makes the habit treat a new connection as its committer. It does nothing unless IsSettledWith(earlier) is true.
func (h *Habit) Reconnect(earlier, now Committer) {
	if h.IsSettledWith(earlier) {
		h.session = now.session
	}
}
