package coordinator

import (
	"sync/atomic"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/coordinator/group"
)

// rebalances is a queue of rebalances that wait for their line in the process's log. Shards must not write these lines
// themselves: if the output is slow, all replies would wait for it. So if the queue is full, rebalances are dropped.
type rebalances struct {
	queue   chan group.Rebalance
	dropped atomic.Int64
}

func (q *rebalances) add(r group.Rebalance) {
	select {
	case q.queue <- r:
	default:
		q.dropped.Add(1)
	}
}

// logRebalances logs one line for each rebalance, so that the log shows why a group rebalances often.
func (n *Node) logRebalances() {
	for {
		select {
		case r := <-n.rebalances.queue:
			logRebalance(n.o.Log, r)
		case <-n.ctx.Done():
			return
		}
		if dropped := n.rebalances.dropped.Swap(0); dropped > 0 {
			n.o.Log.Warn().Int64("rebalances", dropped).Msg("too many rebalances at once: some were not logged")
		}
	}
}

func logRebalance(log zerolog.Logger, r group.Rebalance) {
	message := "the group has rebalanced"
	if r.Interrupted {
		message = "another rebalance interrupted this one"
	}
	e := log.Info().Str("group", r.Group)
	if r.IsConsumer {
		e = e.Str("type", "consumer").Int32("epoch", r.Generation)
	} else {
		e = e.Int32("generation", r.Generation)
	}
	e = e.Str("cause", string(r.Cause))
	if r.Member != "" {
		e = e.Str("member", r.Member).Str("host", r.Host)
	}
	if r.Reason != "" {
		e = e.Str("reason", r.Reason)
	}
	if r.Late > 0 {
		e = e.Int("removedBecauseLate", r.Late)
	}
	if r.Turnover != nil && len(r.Turnover.LeftBecause) > 0 {
		e = e.Interface("left", r.Turnover.LeftBecause)
	}
	e.Stringer("duration", r.Ended.Sub(r.Began)).Int("members", r.Members).Msg(message)
}
