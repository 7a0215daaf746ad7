package txn

// Pause keeps the producer of a transactional id from adding partitions. It is used while kcoord writes a marker with which an
// operator ends a hanging transaction. Without the pause, that marker could end the producer's next transaction. The response is
// a Result.
//
// A pause is not stored, so a restart loses it. If the marker is still missing after a restart, the node retires the producer id.
type Pause struct {
	TransactionalID string
	// End is true if the request ends one earlier Pause, instead of beginning a new one.
	End bool
}

// Entity is part of Request.
func (r Pause) Entity() (string, bool) { return id(r.TransactionalID) }

func (e *entry) pause(r Pause) Response {
	if r.End {
		e.pauses = max(e.pauses-1, 0)
	} else {
		e.pauses++
	}
	return Result{none}
}
