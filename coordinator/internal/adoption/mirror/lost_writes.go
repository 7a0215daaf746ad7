package mirror

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/internal/adoption/commitlog"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
)

const (
	logWait        = time.Second      // how long a batch reads the broker's log; a later batch continues
	maxUnexplained = 30 * time.Second // if the log stays unreadable this long, unrecognized offsets count as a bypass
)

// CommitLog reads the brokers' __consumer_offsets. It is a *commitlog.Log.
type CommitLog interface {
	Latest(ctx context.Context, group string) (commitlog.Commit, error)
}

// unexplained is the error for offsets at the broker that the mirror does not recognize. The mirror returns this error while it
// is still trying to find their cause in the broker's log.
type unexplained struct {
	since time.Time
	cause error
}

func (u unexplained) Error() string {
	return "the broker has other offsets than the mirror wrote, and kcoord is still looking for the reason: " + u.cause.Error()
}

// isReadingLog reports whether this attempt to mirror a group ended while the mirror was still reading the broker's
// __consumer_offsets.
func (r *round) isReadingLog() bool {
	u, _ := errors.AsType[unexplained](r.err)
	return errors.Is(u.cause, commitlog.ErrStillReading)
}

// findLostWrites checks whether a broker shows old offsets because it has lost the end of its log, and with it the mirror's
// latest commits. If so, the group's round may overwrite those offsets.
func (m *Mirror) findLostWrites(ctx context.Context, rounds []*round) {
	ctx, cancel := context.WithTimeout(ctx, logWait)
	defer cancel()
	suspects := slices.DeleteFunc(slices.Clone(rounds), func(r *round) bool { return !r.mayHaveLostWrite() })
	each(suspects, func(r *round) { r.err = r.findLostWrite(ctx) })
}

func (r *round) mayHaveLostWrite() bool {
	if r.err != nil || r.hasMembers || r.purpose == resume || r.note.isBypassed || r.note.lastInSync() == 0 {
		return false
	}
	_, hasForeign := r.foreign()
	return hasForeign
}

func (r *round) findLostWrite(ctx context.Context) error {
	latest, err := r.m.commitLog.Latest(ctx, r.id)
	switch {
	case errors.Is(err, topiclog.ErrDenied), errors.Is(err, commitlog.ErrNoCommit):
		return nil
	case err != nil:
		return r.postponeBypass(err)
	case !latest.PrecedesElection || latest.Time.UnixMilli() > r.note.lastInSync():
		return nil
	}
	r.note.copies = slices.DeleteFunc(slices.Clone(r.atBroker), func(o cluster.Offset) bool {
		_, isLeft := find(r.note.left, o)
		return isLeft
	})
	r.note.left = without(r.atBroker, r.note.copies)
	if r.purpose != check {
		r.m.log.Info().Str("group", r.id).Msg("the broker has lost the latest offsets of a group, so the mirror replaces the older ones")
	}
	return nil
}

// postponeBypass returns an error that delays the report of a bypass until the broker's log has been read. It returns nil if the
// log has been unreadable for too long. A read that is still advancing has no time limit.
func (r *round) postponeBypass(cause error) error {
	since := time.Now()
	if earlier, ok := errors.AsType[unexplained](r.m.queue.latestError(r.id)); ok && !errors.Is(cause, commitlog.ErrStillReading) {
		since = earlier.since
	}
	if time.Since(since) >= maxUnexplained {
		return nil
	}
	return unexplained{since, cause}
}
