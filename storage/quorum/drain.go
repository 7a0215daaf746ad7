package quorum

import (
	"context"
	"time"
)

// drain calls Options.Drain before the leadership is handed over to a node. It does nothing if that handover is not possible. It
// unlocks r.mu during the call. The call may use at most half of the time until the context's deadline, so that time remains for
// the handover itself.
func (r *Replica) drain(ctx context.Context, node int32) (resume func()) {
	if r.o.Drain == nil || r.leading == nil {
		return func() {}
	}
	if _, isPossible := r.successor(r.leading, node); !isPossible {
		return func() {}
	}
	limit := r.o.RequestTimeout
	if deadline, has := ctx.Deadline(); has {
		limit = min(limit, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	r.unlock()
	defer r.mu.Lock()
	return r.o.Drain(ctx)
}
