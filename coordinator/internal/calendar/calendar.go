// Package calendar remembers the jumps of the wall clock, so that a wrong date does not make data expire.
//
// After a jump, either the old or the new time may be the right one. So the calendar keeps the old clock running, and data
// expires only if it is old enough on all clocks. An old clock is consulted for one retention time after its jump. By then, all
// data with timestamps from that clock is old enough to expire.
//
// The date and the jumps are stored in the log, so they survive a restart, a change of the leader and a restore from a backup. At
// startup, a long downtime looks the same as a clock that is ahead. So a downtime of more than maxStop counts as a jump.
package calendar

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
)

const (
	// minJump is the smallest change of the wall clock that counts as a jump.
	minJump = time.Second
	// maxStop is the longest downtime that counts as elapsed time. The downtime is the gap between the stored date and the next
	// start. A longer gap counts as a jump of the clock.
	maxStop = 30 * time.Minute
	// storeInterval is how often the date is stored. So at a crash, the stored date is at most this old.
	storeInterval = 10 * time.Minute

	// These values limit the number and the age of the stored clock jumps. If there are too many, the smallest jump is dropped.
	maxJumps   = 256
	maxJumpAge = 365 * 24 * time.Hour
)

// jump is a jump of the wall clock. The field by is the size of the jump. The field at is its date on the current clock, so each
// later jump shifts that date. All fields are in milliseconds.
type jump struct {
	at, by int64
	stop   int64 // how much of the jump may be downtime, and not a change of the clock
}

// clocks is the state of the calendar between two jumps of the wall clock. It is immutable.
type clocks struct {
	openedAt int64  // when the calendar was opened, on the current clock
	jumps    []jump // newest first
}

// after returns the state after a jump.
func (c *clocks) after(latest jump) *clocks {
	now, by := latest.at, latest.by
	jumps := []jump{latest}
	for _, j := range c.jumps {
		if j.at += by; now-j.at < maxJumpAge.Milliseconds() {
			jumps = append(jumps, j)
		}
	}
	if len(jumps) > maxJumps {
		smallest := slices.MinFunc(jumps, func(a, b jump) int { return cmp.Compare(abs(a.by), abs(b.by)) })
		i := slices.Index(jumps, smallest)
		jumps = slices.Delete(jumps, i, i+1)
	}
	return &clocks{openedAt: c.openedAt + by, jumps: jumps}
}

func abs(n int64) int64 { return max(n, -n) }

// duration converts milliseconds without an overflow.
func duration(millis int64) time.Duration {
	const most = math.MaxInt64 / int64(time.Millisecond)
	return time.Duration(max(-most, min(millis, most))) * time.Millisecond
}

// Options are the parts that a Calendar uses.
type Options struct {
	Backend storage.Backend
	// Shards are searched for the date of the previous run if the log has no stored calendar yet. They must not be open.
	Shards []storage.ShardID
	Space  *diskspace.Disk // may be nil
	Log    zerolog.Logger
}

// Calendar tracks the jumps of the wall clock. It is safe for concurrent use.
type Calendar struct {
	o      Options
	opened time.Time // only for its monotonic clock
	clocks atomic.Pointer[clocks]

	mu  sync.Mutex // guards log, and is held while clocks changes
	log storage.Log
}

// Open loads the calendar, and compares the clock with the stored date to detect a jump.
func Open(o Options) (*Calendar, error) {
	c := &Calendar{o: o}
	date, jumps, err := c.load()
	if err != nil {
		return nil, err
	}
	c.opened = time.Now()
	now := c.opened.UnixMilli()
	current := &clocks{openedAt: now, jumps: jumps}
	stop := duration(now - cmp.Or(date, now))
	if stop > maxStop || stop <= -minJump {
		current = (&clocks{openedAt: date, jumps: jumps}).after(jump{at: now, by: now - date, stop: max(now-date, 0)})
		if stop > 0 {
			o.Log.Info().Msgf("the clock is %s ahead of the stored date; this time does not count towards retention times", stop.Round(time.Second))
		} else {
			o.Log.Warn().Msgf("the clock is %s behind the stored date: check the date of this machine", -stop.Round(time.Second))
		}
	}
	c.clocks.Store(current)
	_ = c.store() // Run tries again
	return c, nil
}

// Run stores the date from time to time, and when the context ends.
func (c *Calendar) Run(ctx context.Context) {
	for wait.Sleep(ctx, storeInterval) == nil {
		if c.store() != nil && c.reopen() == nil {
			_ = c.store() // no need to log an error: the shards use the same storage backend, and log its failures
		}
	}
	_ = c.store()
}

// Now is like time.Now. If the wall clock has jumped, Now appends the jump to the log before it returns. So the jump precedes all
// records that carry the new date.
func (c *Calendar) Now() time.Time {
	now, _ := c.read()
	return now
}

// read returns the current time, and the calendar's state with all clock jumps up to that time.
func (c *Calendar) read() (time.Time, *clocks) {
	if now, current := time.Now(), c.clocks.Load(); c.jumpAt(now, current) == 0 {
		return now, current
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.readLocked()
}

func (c *Calendar) readLocked() (time.Time, *clocks) {
	now, current := time.Now(), c.clocks.Load()
	if by := c.jumpAt(now, current); by != 0 {
		current = current.after(jump{at: now.UnixMilli(), by: by})
		_ = c.append(now, current) // Run tries again
		c.clocks.Store(current)
		c.o.Log.Warn().Msgf("the clock has jumped by %s: check the date of this machine", duration(by).Round(time.Second))
	}
	return now, current
}

func (c *Calendar) jumpAt(now time.Time, current *clocks) int64 {
	if by := now.UnixMilli() - current.openedAt - now.Sub(c.opened).Milliseconds(); abs(by) >= minJump.Milliseconds() {
		return by
	}
	return 0
}

// Range returns the earliest and the latest date that may be the true current date. It considers the current clock, and the clock
// from before each jump. It ignores jumps that are at least as old as the given retention time.
func (c *Calendar) Range(retention time.Duration) (earliest, latest time.Time) {
	now, current := c.read()
	date := now.UnixMilli()
	low, high := date, date
	for _, j := range current.jumps {
		if now.UnixMilli()-j.at >= retention.Milliseconds() {
			break
		}
		date -= j.by
		low, high = min(low, date), max(high, date)
	}
	return time.UnixMilli(low), time.UnixMilli(high)
}

// Until returns the time that is left until a retention time ends, or 0 if it has ended. If the wall clock has jumped, the end
// must be reached both on the current clock and on the clocks from before the jumps.
func (c *Calendar) Until(end time.Time, retention time.Duration) time.Duration {
	now, current := c.read()
	left := end.UnixMilli() - now.UnixMilli()
	longest := max(left, 0)
	for _, j := range current.jumps {
		countsFor := j.at + retention.Milliseconds() - now.UnixMilli()
		if countsFor <= 0 {
			break
		}
		left += j.by
		longest = max(longest, min(left, countsFor))
	}
	return duration(longest)
}
