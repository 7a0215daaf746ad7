package quorum

import (
	"slices"
	"time"
)

// applyStallFactor extends Options.StallTimeout for applying entries, because a purge or a checkpoint takes long.
const applyStallFactor = 20

// syncTimes are the durations of the latest syncs.
type syncTimes [4]time.Duration

func (s *syncTimes) add(took time.Duration) {
	copy(s[1:], s[:])
	s[0] = max(took, 1) // 0 means unknown
}

// busyTime returns how long the write in progress has taken so far.
func (r *Replica) busyTime() (longest time.Duration) {
	if since := r.appends.busySince; since != 0 {
		longest = r.now() - since
	}
	if since := r.applies.busySince; since != 0 {
		longest = max(longest, (r.now()-since)/applyStallFactor)
	}
	return longest
}

func (r *Replica) isStalled() bool { return r.busyTime() > r.o.StallTimeout }

// writeTime returns the duration of the slowest recent sync, or the time that the write in progress has taken if that is longer.
func (r *Replica) writeTime() time.Duration {
	return max(r.busyTime(), slices.Max(r.appends.syncs[:]))
}
