package history

// HasFetched is a bit that callers of NewCommitter add to the number of a connection. It means that the client may have fetched offsets
// there. A consumer does that when it starts, and may then pass deleted records. It does not when it only reconnects.
const HasFetched = 1 << 63

// MayContinue reports whether c can be the same process as an earlier committer, on a new connection.
func (c Committer) MayContinue(earlier Committer) bool {
	if !c.mayHaveReconnected || c.isMember || earlier.isMember {
		return false
	}
	return c.client == earlier.client && c.host == earlier.host && c.session != earlier.session
}

// IsSettledWith reports whether a committer was the last one to move the offset. It is false while restore.Judge needs the next
// commit to judge the latest one.
func (h Habit) IsSettledWith(c Committer) bool {
	return h.relationTo(c.client, c.session, c.isMember) == SameCommitter && h.flags&(awaitsHandover|awaitsAny) == 0
}

// IsUsual reports whether a forward step differs from the usual one by at most JumpFactor.
func (h Habit) IsUsual(step int64) bool {
	usual := h.step.Records()
	return usual > 0 && max(step, usual)/JumpFactor <= min(step, usual)
}

// Reconnect moves the habit to a new connection, if it is settled with the earlier one.
func (h *Habit) Reconnect(earlier, now Committer) {
	if h.IsSettledWith(earlier) {
		h.session = now.session
	}
}
