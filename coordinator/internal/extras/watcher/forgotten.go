package watcher

import (
	"context"
	"time"

	"github.com/kcoord/kcoord/internal/extras/history"
)

// forgottenWait limits the read of the log in LogHasOffsets, because a client waits.
const forgottenWait = time.Second

// LogHasOffsets reports whether __consumer_offsets may still have offsets of a group that its coordinator does not find. Kafka
// drops an empty consumer group from its memory if it refuses the join of a classic member. It writes no tombstones, so the
// group's next member gets the offsets back.
//
// The watcher's copy has the offsets until a comparison removes them. From then on, the history has that comparison's event.
// A copy that is still loading counts as it is, so that new groups do not wait for the watcher after each election.
func (w *Watcher) LogHasOffsets(ctx context.Context, id string) (bool, error) {
	if w == nil {
		return false, nil
	}
	if isKnown, _ := w.inspectCopy(id); isKnown { // the log may have tombstones that the watcher has not read yet
		ctx, cancel := context.WithTimeout(ctx, forgottenWait)
		defer cancel()
		_ = w.Sync(ctx, id) // after a failure, the copy counts as it is
		if _, hasOffsets := w.inspectCopy(id); hasOffsets {
			return true, nil
		}
	}
	last, err := w.o.History.LastDeletion(w.shardOf(id), id)
	return history.OriginOf(last.Kind, false, last.Detail) == history.NotInLog && last.Source == history.BrokerLog, err
}

// inspectCopy ignores the mirror's records and the results of polls. The copy keeps a group without offsets until the next round.
func (w *Watcher) inspectCopy(id string) (isKnown, hasOffsets bool) {
	w.guard(func() {
		w.readLocked(func() {
			if w.session == nil {
				return
			}
			if g := w.session.find(id); g != nil && !g.isCopy && !g.wasOwn && g.partition != polled {
				isKnown, hasOffsets = true, len(g.topics) > 0
			}
		})
	})
	return isKnown, hasOffsets
}
