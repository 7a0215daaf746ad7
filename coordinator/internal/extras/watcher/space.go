package watcher

import (
	"errors"
	"math"
	"time"
)

var errDiskFull = errors.New("kcoord's disk is almost full, so it does not watch the broker's groups: free some space there")

// lacksSpace reports whether the watcher must pause because disk space is short. The broker's clients determine how much the
// watcher writes, so it pauses well before kcoord has to stop accepting commits. It also leaves room for further copies of its
// recent writes, which storage makes when it fills the key table and when it compacts.
func (s *session) lacksSpace() bool {
	const copies = 3
	return s.o.Space.WouldBeShort(copies * s.written.now())
}

// recentWrites counts the bytes that were written recently. The count decays exponentially over time.
type recentWrites struct {
	bytes int64
	at    time.Time
}

func (r *recentWrites) now() int64 {
	const halfLife = 10 * time.Second
	return int64(float64(r.bytes) * math.Exp2(-time.Since(r.at).Seconds()/halfLife.Seconds()))
}

func (r *recentWrites) add(bytes int) { r.bytes, r.at = r.now()+int64(bytes), time.Now() }
