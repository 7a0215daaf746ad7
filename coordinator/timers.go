package coordinator

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/coordinator/shard"
	"github.com/kcoord/kcoord/internal/wait"
)

// clock fires the timers of all shards from one goroutine. Each shard reports when its next timer is due.
type clock struct {
	due   []atomic.Int64 // by shard, in nanoseconds since 1970
	wake  chan struct{}
	start time.Time
	jumps shard.Jumps // used only by run
}

// never is the due time of a shard without timers.
const never = math.MaxInt64

func newClock(shards int) *clock {
	c := &clock{due: make([]atomic.Int64, shards), wake: make(chan struct{}, 1), start: time.Now()}
	for i := range c.due {
		c.due[i].Store(never)
	}
	return c
}

// monotonic is a clock that never jumps.
func (c *clock) monotonic() time.Duration { return time.Since(c.start) }

// set stores when a shard's next timer is due. The zero time means never.
func (c *clock) set(shard int, at time.Time) {
	ns := int64(never)
	if !at.IsZero() {
		ns = at.UnixNano()
	}
	if was := c.due[shard].Swap(ns); ns < was {
		wait.Signal(c.wake)
	}
}

// run calls the function fire for each shard with a due timer, until stop is closed.
func (c *clock) run(stop <-chan struct{}, fire func(shard int)) {
	t := time.NewTimer(time.Hour)
	defer t.Stop()
	for {
		earliest := int64(never)
		wall := time.Now()
		jumped := c.jumps.Step(wall, c.monotonic()) != 0 // after a jump, all shards must check their timers
		now := wall.UnixNano()
		for i := range c.due {
			at := c.due[i].Load()
			if at <= now || jumped && at != never {
				fire(i)
				at = c.due[i].Load()
			}
			earliest = min(earliest, at)
		}
		pause := time.Hour
		if earliest != never {
			// Pause for at least a millisecond, which is the resolution of Kafka's timers.
			pause = max(time.Duration(earliest-time.Now().UnixNano()), time.Millisecond)
		}
		t.Reset(pause)
		select {
		case <-t.C:
		case <-c.wake:
		case <-stop:
			return
		}
	}
}
