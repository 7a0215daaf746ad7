package calendar

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/memlog"
)

const day = 24 * time.Hour

func simulate(t *testing.T, test func(t *testing.T, b storage.Backend, open func() *Calendar, logged *strings.Builder)) {
	synctest.Test(t, func(t *testing.T) {
		b := memlog.New(func(storage.ShardID, []byte) ([]byte, storage.Class) { return nil, storage.Orphan })
		defer b.Close()
		logged := new(strings.Builder)
		test(t, b, func() *Calendar {
			c, err := Open(Options{Backend: b, Shards: []storage.ShardID{0, 1}, Log: zerolog.New(logged)})
			if err != nil {
				t.Fatal(err)
			}
			return c
		}, logged)
	})
}

// jumpBy moves the dates of the past, because fake time cannot jump.
func (c *Calendar) jumpBy(d time.Duration) {
	past := c.clocks.Load()
	past.openedAt -= d.Milliseconds()
	for i := range past.jumps {
		past.jumps[i].at -= d.Milliseconds()
	}
	c.Now()
}

func expectRange(t *testing.T, c *Calendar, behind, ahead time.Duration) {
	t.Helper()
	if earliest, latest := c.Range(day); time.Since(earliest) != behind || time.Until(latest) != ahead {
		t.Errorf("the range is from -%s to %s, want -%s to %s", time.Since(earliest), time.Until(latest), behind, ahead)
	}
}

func TestJumpsCountForOneRetentionTime(t *testing.T) {
	simulate(t, func(t *testing.T, _ storage.Backend, open func() *Calendar, logged *strings.Builder) {
		c := open()
		c.jumpBy(100 * day)
		expectRange(t, c, 100*day, 0)
		for overdue, want := range map[time.Duration]time.Duration{101 * day: 0, 100*day - time.Hour: time.Hour, 0: day, -2 * day: 2 * day} {
			if got := c.Until(time.Now().Add(-overdue), day); got != want {
				t.Errorf("an end %s ago is reached in %s, want %s", overdue, got, want)
			}
		}
		time.Sleep(time.Minute)
		c.jumpBy(-100 * day)
		c = open()
		time.Sleep(day - time.Second)
		expectRange(t, c, 0, 100*day)
		time.Sleep(time.Second)
		expectRange(t, c, 0, 0)
		if strings.Count(logged.String(), "\n") != 2 {
			t.Errorf("two jumps have logged:\n%s", logged)
		}
	})
}

func TestSmallJumpsDoNotReplaceALargeOne(t *testing.T) {
	simulate(t, func(t *testing.T, _ storage.Backend, open func() *Calendar, _ *strings.Builder) {
		c := open()
		c.jumpBy(100 * day)
		for range 2 * maxJumps {
			c.jumpBy(time.Second)
		}
		expectRange(t, open(), 100*day+(maxJumps-1)*time.Second, 0)
	})
}

func TestLogOfAnEarlierReleaseGivesTheDate(t *testing.T) {
	for _, ahead := range []time.Duration{100 * day, -100 * day} {
		simulate(t, func(t *testing.T, b storage.Backend, open func() *Calendar, _ *strings.Builder) {
			log, _ := b.Open(1, func(storage.Offset, error) {})
			log.Append([]storage.Record{{Key: []byte("k"), Value: []byte("v"), Time: time.Now().Add(-ahead)}})
			expectRange(t, open(), max(ahead, 0), max(-ahead, 0))
		})
	}
}

// The entry gets its date an hour after the second jump. The question is whether it may be from a minute later.
func TestSetbacks(t *testing.T) {
	for name, c := range map[string]struct {
		jumps        [3]time.Duration
		endsWithStop bool
		want         bool
	}{
		"behind, and corrected":        {[3]time.Duration{0, -5 * time.Minute, 5 * time.Minute}, false, true},
		"behind, and caught up":        {[3]time.Duration{0, -day, 0}, false, true},
		"ahead, and corrected":         {[3]time.Duration{day, -day, 0}, false, false},
		"long stops":                   {[3]time.Duration{0, day, day}, true, false},
		"a small step and a long stop": {[3]time.Duration{0, -2 * time.Second, day}, true, false},
		"behind since a long stop":     {[3]time.Duration{0, -2 * time.Second, day}, false, true},
	} {
		simulate(t, func(t *testing.T, _ storage.Backend, open func() *Calendar, _ *strings.Builder) {
			dates := open()
			for i, by := range c.jumps {
				time.Sleep(2 * time.Hour)
				if i < 2 || !c.endsWithStop {
					dates.jumpBy(by)
					continue
				}
				if err := dates.store(); err != nil {
					t.Fatal(err)
				}
				time.Sleep(by)
				open()
				dates = open() // it reads the stop from the log
			}
			date := time.Now().Add(-time.Hour - c.jumps[2])
			time.Sleep(2 * day)
			mayBeAfter := func(s history.Setback) bool { return s.MayBeAfter(date, date.Add(time.Minute)) }
			if all := dates.Setbacks(); slices.ContainsFunc(all, mayBeAfter) != c.want {
				t.Errorf("%s: the date is %s, and the setbacks are %v", name, date, all)
			}
		})
	}
}
