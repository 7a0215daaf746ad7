package watcher

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/model/ownership"
)

// maxFailures is how many of the watcher's sessions may fail in a row. After that, new groups stop waiting for the watcher to
// read the log.
const maxFailures = 3

// LogHasOffsets reports whether __consumer_offsets may still have offsets of a group that its coordinator does not find. This can
// happen because Kafka drops an empty consumer group from its memory when it refuses the join of a classic member. Kafka writes
// no tombstones then, so the group's next member gets the offsets back.
//
// LogHasOffsets looks in two places. The watcher's copy of the group has the offsets until the watcher compares it with the
// coordinator. After that, the history has an event which says that the group has vanished.
//
// The argument since is a point in time. LogHasOffsets first waits until the watcher has read all records that the group's
// partition had by then. It fails if the context ends first. The error is then ownership.ErrBehind if unread records are the cause,
// and not a broker that is silent or still creates the log.
func (w *Watcher) LogHasOffsets(ctx context.Context, id string, since time.Time) (bool, error) {
	if w == nil {
		return false, nil
	}
	if w.mayReadLog() {
		switch err := w.awaitReadSince(ctx, id, since); {
		case err != nil && w.hasBacklog():
			return false, fmt.Errorf("%w: %w", ownership.ErrBehind, err)
		case err != nil:
			return false, err
		}
	}
	if w.copyHasOffsets(id) {
		return true, nil
	}
	return w.o.History.HasVanished(w.shardOf(id), id)
}

// awaitReadSince waits until a read that began after since has reached the end of the group's partition. If one already has, it
// requests no further read. It still waits until the session's events are durable, because a comparison may just have removed the
// group's offsets.
func (w *Watcher) awaitReadSince(ctx context.Context, id string, since time.Time) error {
	if w.hasReadSince(id, since) {
		err := w.await(ctx, &waiter{needsNoPoll: true})
		if err != nil || w.hasReadSince(id, since) { // check again, because a new session may have replaced the one that had read the log
			return err
		}
	}
	return w.await(ctx, &waiter{groups: []string{id}, needsNoPoll: true})
}

// hasReadSince reports whether a read that began after a time has reached the end of a group's partition.
func (w *Watcher) hasReadSince(id string, since time.Time) (has bool) {
	w.guard(func() {
		w.readLocked(func() {
			s := w.session
			has = s != nil && len(s.partitions) > 0 && s.partitionOf(id).currentAt.After(since)
		})
	})
	return has
}

// hasBacklog reports whether any partition has unread records. They delay all partitions, because a quota slows the whole connection.
func (w *Watcher) hasBacklog() (has bool) {
	w.guard(func() {
		w.readLocked(func() {
			has = w.session != nil && slices.ContainsFunc(w.session.partitions, func(p *partition) bool { return p.Offset < p.end })
		})
	})
	return has
}

// mayReadLog returns false if waiting for the watcher to read the log could take forever: the brokers refuse the read, the
// watcher pauses for lack of space, or it keeps failing.
func (w *Watcher) mayReadLog() (may bool) {
	w.guard(func() {
		w.readLocked(func() {
			if s := w.session; s != nil {
				may = !s.isBlocked && (!isLasting(s.reason) || errors.Is(s.reason, errNoRecords))
			} else {
				may = w.failures < maxFailures
			}
		})
	})
	return may
}

// copyHasOffsets reports whether the watcher's copy of a group has offsets. It ignores offsets that kcoord itself has copied to
// the broker, and offsets that come from polls.
func (w *Watcher) copyHasOffsets(id string) (has bool) {
	w.guard(func() {
		w.readLocked(func() {
			if w.session == nil {
				return
			}
			g := w.session.find(id)
			has = g != nil && !g.isCopy && !g.wasOwn && g.partition != polled && len(g.topics) > 0
		})
	})
	return has
}
