package watcher_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/internal/model/history"
)

// TestWrongDates runs scripts one after the other, with the same disk and broker. The last reset must then be the
// last watched event.
func TestWrongDates(t *testing.T) {
	const year = 365 * 24 * time.Hour
	type run struct {
		kcoord, broker time.Duration // how far the clocks are ahead
		lines          string
	}
	const (
		first  = "start; commit g 0=60; sync; tool g 0=10; sync"
		second = "start; commit g 0=20; sync; tool g 0=5; sync"
		later  = "start; stop; sleep 25m; start; stop; sleep 25m; start; stop; sleep 25m; " + second
	)
	for name, c := range map[string]struct {
		runs     []run
		isRecent bool // the last reset has the right time
	}{
		"kcoord is ahead":         {[]run{{0, 0, first}, {year, 0, second}}, true},
		"kcoord is behind":        {[]run{{0, 0, first}, {-year, 0, second}}, true},
		"kcoord stays behind":     {[]run{{0, 0, first}, {-year, 0, "start; sleep 2m; stop; " + second}}, true},
		"both are behind":         {[]run{{0, 0, first}, {-year, -year, second}}, true},
		"the first start":         {[]run{{year, 0, second}}, false},
		"the broker is behind":    {[]run{{0, -year, second}}, true},
		"both were ahead":         {[]run{{year, year, first}, {0, 0, later}}, true},
		"polls were ahead":        {[]run{{year, 0, "broker denies; " + first}, {0, 0, later}}, true},
		"a give-back was ahead":   {[]run{{year, 0, "start; own g 0=1; give-back g; commit g 0=1; sync"}, {0, 0, later}}, true},
		"the log was left, ahead": {[]run{{year, year, "start; commit h 0=1; sync; broker denies; sleep 30s; broker"}, {0, 0, second}}, true},
	} {
		t.Run(name, func(t *testing.T) {
			b, fs, date := new(broker), vfs.NewCrashableMem(), time.Date(2010, 1, 1, 0, 0, 0, 0, time.UTC)
			play := func(r run, check func(*script)) {
				synctest.Test(t, func(t *testing.T) {
					time.Sleep(time.Until(date.Add(r.kcoord)))
					s := &script{world: newWorld(t.Fatalf, b)}
					defer s.stop()
					s.fs, b.ahead = fs, r.broker-r.kcoord
					for line := range strings.SplitSeq(r.lines, ";") {
						s.run(strings.Fields(line))
					}
					check(s)
					date = time.Now().Add(-r.kcoord)
				})
			}
			play(run{c.runs[0].kcoord, c.runs[0].broker, "commit other 0=1"}, func(*script) {}) // an empty log is not read
			for _, r := range c.runs {
				play(r, func(*script) {})
			}
			play(run{lines: "start; sleep 70s"}, func(s *script) {
				recent := s.format(s.events("g", history.Query{Since: date.Add(-time.Minute), Until: time.Now()}))
				events, _ := s.judged("g")
				events = slices.DeleteFunc(events, func(e history.Event) bool { return e.Source == history.Coordinated })
				last := s.format(events[max(len(events)-1, 0):])
				if !strings.Contains(last, "0=20>5") || strings.Contains(recent, "0=20>5") != c.isRecent {
					s.fatalf("the events are:\n%s", s.format(events))
				}
			})
		})
	}
}
