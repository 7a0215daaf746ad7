package lag

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// TestFindingsOverTime computes the lag every 15 seconds. Each computation adds the first letter of its worst finding, or a dot.
func TestFindingsOverTime(t *testing.T) {
	const longAgo = -1800
	// state has times in seconds since the first computation, at which the partitions end at 3600.
	type state struct{ members, rebalanced, committed, first, second int64 }
	crashLoop := func(period, phase int64) func(int64) state {
		return func(now int64) state {
			joined := now + phase - (now+phase)%period - phase
			if now-joined < 10 {
				return state{1, joined, longAgo, 1800, 1800}
			}
			return state{0, joined + 10, longAgo, 1800, 1800}
		}
	}
	everyFew := func(seconds int64, offset func(committed int64) int64) func(int64) state {
		return func(now int64) state {
			at := now / seconds * seconds
			return state{1, longAgo, at, offset(at), offset(at)}
		}
	}
	for name, tc := range map[string]struct {
		at   func(now int64) state
		want string
	}{
		"one partition is frozen, and the other catches up": {func(now int64) state { return state{1, longAgo, now, 3500, 3 * now} }, "?...ssss"},
		"steadily behind":                 {everyFew(7, func(at int64) int64 { return 3300 + at }), "?" + strings.Repeat(".", 40)},
		"steadily behind, rare commits":   {everyFew(40, func(at int64) int64 { return 3300 + at }), "?" + strings.Repeat(".", 40)},
		"a third too slow":                {everyFew(7, func(at int64) int64 { return 3300 + at*2/3 }), "????" + strings.Repeat("f", 40)},
		"a crash loop":                    {crashLoop(60, 0), "????????snnnsnnnsnnn"},
		"a slow crash loop":               {crashLoop(150, 0), "?????nnnnn????nnnnnnsnnnnnnnnns"},
		"a crash loop between two checks": {crashLoop(60, 12), "????????nnnnnnnn"},
		"old timestamps arrive": {func(now int64) state {
			if now == 0 {
				return state{1, longAgo, longAgo, 3600, 3600}
			}
			return state{1, longAgo, longAgo, 1800, 3600 + now}
		}, "....ssss"},
		"stuck before the first look": {func(int64) state { return state{1, longAgo, longAgo, 1800, 1800} }, "ssssssss"},
		"old timestamps arrive before the first look": {func(now int64) state {
			if now < 45 {
				return state{1, longAgo, longAgo, 1800, 3600 + now}
			}
			return state{1, longAgo, now, 3600 + now, 3600 + now}
		}, "sss....."},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, s, got := &Cache{}, &steadySource{began: time.Now()}, ""
			at := func(seconds int64) time.Time { return s.began.Add(time.Duration(seconds) * time.Second) }
			for i := range int64(len(tc.want)) {
				now := tc.at(15 * i)
				committed := at(now.committed)
				s.group = Scanned{
					ID: "g", Members: int(now.members), Committed: committed, Rebalanced: at(now.rebalanced),
					Offsets: []entity.Offset{{Topic: "t", Partition: 0, Offset: now.first, Committed: committed.UnixMilli()}, {Topic: "t", Partition: 1, Offset: now.second, Committed: committed.UnixMilli()}},
				}
				snapshot := c.Fresh(t.Context(), s)
				g, _ := snapshot.Find(0, "g")
				switch found := diagnosis.Diagnose(new(snapshot.Facts(&g)), g.At()); {
				case len(found) == 0:
					got += "."
				case found[0].Kind == diagnosis.NotJudged:
					got += "?"
				default:
					got += string(found[0].Kind[0])
				}
				time.Sleep(15 * time.Second)
			}
			if got != tc.want {
				t.Errorf("%s: %s, not %s", name, got, tc.want)
			}
		})
	}
}

// findingOf computes the lag, and returns the worst finding of the group.
func findingOf(t *testing.T, c *Cache, s Source) diagnosis.Finding {
	snapshot := c.Fresh(t.Context(), s)
	g, _ := snapshot.Find(0, "g")
	return append(diagnosis.Diagnose(new(snapshot.Facts(&g)), g.At()), diagnosis.Finding{})[0]
}

func TestLostSince(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const unknown = -1
		c, s := &Cache{}, &steadySource{began: time.Now(), start: 2000}
		for minute, step := range []struct{ offset, since int64 }{{1000, unknown}, {1000, unknown}, {1000, unknown}, {3000, unknown}, {1000, 4}, {1500, 4}} {
			s.group = Scanned{ID: "g", Offsets: []entity.Offset{{Topic: "t", Partition: 0, Offset: step.offset}}}
			got, since := findingOf(t, c, s), int64(unknown)
			if !got.Since.IsZero() {
				since = int64(got.Since.Sub(s.began).Minutes())
			}
			if (got.Kind == diagnosis.LostRecords) != (step.offset < s.start) || since != step.since {
				t.Errorf("minute %d: %v, and not since minute %d", minute, got, step.since)
			}
			time.Sleep(time.Minute)
		}
	})
}

// TestCatchUp has a consumer that begins 3000 seconds behind.
func TestCatchUp(t *testing.T) {
	for _, tc := range []struct{ members, speed, otherSpeed, commitsEvery, doneAt int64 }{
		{1, 3, 3, 5, 1500}, {1, 1, 1, 7, 0}, {1, 1, 1, 100, 0}, {2, 3, 2, 5, 3000}, {1, 8, 2, 5, 750}, {2, 8, 2, 5, 0}, {1, 8, 1, 5, 0}, {1, 8, 0, 5, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, s := &Cache{}, &steadySource{began: time.Now()}
			for now := int64(0); now < 300; now += 15 {
				at := now - now%tc.commitsEvery
				committed, offset := s.began.Add(time.Duration(at)*time.Second), 600+at*tc.speed
				other := 600 + at*tc.otherSpeed
				s.group = Scanned{ID: "g", Members: int(tc.members), Committed: committed, Offsets: []entity.Offset{{Topic: "t", Partition: 0, Offset: offset, Committed: committed.UnixMilli()}, {Topic: "t", Partition: 1, Offset: other, Committed: committed.UnixMilli()}}}
				snapshot := c.Fresh(t.Context(), s)
				g, _ := snapshot.Find(0, "g")
				left, isKnown := diagnosis.CatchUp(new(snapshot.Facts(&g)), g.At())
				if isKnown != (now > 0 && tc.doneAt > 0) || isKnown && left.Round(time.Second) != time.Duration(tc.doneAt-now)*time.Second {
					t.Errorf("%+v after %d s: %v, %t", tc, now, left, isKnown)
				}
				time.Sleep(15 * time.Second)
			}
		})
	}
}
