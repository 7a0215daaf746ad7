package lag

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/panics/panicstest"
)

// fakeSource has groups in its first shard, all at offset 0 of one partition. The end of that partition is the number of
// the computation, so each lag tells which computation it is from.
type fakeSource struct {
	groups   int
	takes    time.Duration
	shardErr error // of the second shard
	runs     atomic.Int64
}

func (*fakeSource) Shards() int { return 2 }

func (*fakeSource) Reread(time.Time, []Suspect, func(Scanned)) error { return nil }

func (s *fakeSource) Scan(shard int, visit func(Scanned)) error {
	if shard == 1 {
		return s.shardErr
	}
	s.runs.Add(1)
	for i := range s.groups {
		visit(Scanned{ID: fmt.Sprint(i), Offsets: []entity.Offset{{Topic: "t"}}})
	}
	time.Sleep(s.takes)
	return nil
}

func (s *fakeSource) Ranges([]string) (Ranges, error) {
	return Ranges{"t": {0: {End: s.runs.Load()}}}, nil
}

func (*fakeSource) Lines([]timeline.Query) []*timeline.Line { return nil }

// expectRun checks from which computation a result is. 0: there is no result.
func expectRun(t *testing.T, s *Snapshot, want int64) {
	t.Helper()
	var got int64
	if s != nil {
		g, _ := s.Find(0, "0")
		got, _ = g.Lag()
	}
	if got != want {
		t.Errorf("the result is from computation %d, not %d", got, want)
	}
}

func TestBestDoesNotWaitInVain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := &Cache{}, &fakeSource{groups: maxFreshWork, takes: time.Second}
		c.Fresh(t.Context(), s)
		time.Sleep(time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), s.takes/2)
		defer cancel()
		expectRun(t, c.Best(ctx, s), 1)
		if ctx.Err() != nil {
			t.Error("it has waited")
		}
		time.Sleep(2 * s.takes)
		expectRun(t, c.Latest(t.Context(), s), 2)
	})
}

// The findings of a described group have no age, so a wrong forecast must not make them stale.
func TestQuickWaitsAfterSlowComputations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := &Cache{}, &fakeSource{groups: maxFreshWork / 2, takes: time.Second}
		c.Fresh(t.Context(), s)
		c.Fresh(t.Context(), s)
		time.Sleep(time.Minute)
		s.takes = patience / 2
		expectRun(t, c.Quick(t.Context(), s), 3)
	})
}

func TestScrapesDoNotWaitInVain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slow, fast = time.Second, 100 * time.Millisecond
		c, s := &Cache{}, &fakeSource{groups: maxFreshWork / 2}
		expect := func(run int64, wait time.Duration) {
			t.Helper()
			began := time.Now()
			expectRun(t, c.ForScrape(t.Context(), s), run)
			if waited := time.Since(began); waited != wait {
				t.Errorf("it has waited for %s, not %s", waited, wait)
			}
		}
		next := func(takes time.Duration) {
			time.Sleep(15 * time.Second)
			synctest.Wait()
			s.takes = takes
		}
		next(slow)
		expect(1, slow)
		next(slow)
		expect(1, patience) // one slow computation may be an exception
		next(slow)
		expect(2, 0)
		time.Sleep(slow / 2)
		expect(3, slow/2) // the running one ends in time
		next(fast)
		expect(3, 0)
		next(fast)
		expect(5, fast)
	})
}

func TestSmallResultsAreAlwaysFresh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := &Cache{}, &fakeSource{groups: 1, takes: time.Second}
		expectRun(t, c.Quick(t.Context(), s), 1)
		expectRun(t, c.Quick(t.Context(), s), 2)

		// Readers that arrive during a computation share the next one.
		var readers sync.WaitGroup
		readers.Go(func() { expectRun(t, c.Recent(t.Context(), s), 3) })
		synctest.Wait()
		for range 5 {
			readers.Go(func() { expectRun(t, c.Recent(t.Context(), s), 4) })
		}
		readers.Wait()
	})
}

func TestLargeResultsAreReused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c, s := t.Context(), &Cache{}, &fakeSource{groups: maxFreshWork / 2, takes: time.Second}
		go c.Quick(ctx, s)
		synctest.Wait()
		expectRun(t, c.Quick(ctx, s), 1) // a large computation also serves the readers that arrive meanwhile
		time.Sleep(8 * time.Second)
		expectRun(t, c.Recent(ctx, s), 1)
		time.Sleep(time.Second)
		expectRun(t, c.Latest(ctx, s), 1)
		expectRun(t, c.Quick(ctx, s), 1) // it starts the next computation, but does not wait that long
		expectRun(t, c.Recent(ctx, s), 2)
		expectRun(t, c.Fresh(ctx, s), 3)

		// Without readers nothing is computed, and the old result is dropped.
		time.Sleep(2 * time.Minute)
		expectRun(t, c.Quick(ctx, s), 4)

		// A new term does not see the lag of the previous one.
		short, cancel := context.WithTimeout(ctx, s.takes/2)
		defer cancel()
		next := &fakeSource{groups: 1, takes: time.Second}
		expectRun(t, c.Quick(short, next), 0)
		expectRun(t, c.Latest(ctx, next), 1)
	})
}

func TestLargeResultWithFailuresExpiresSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := &Cache{}, &fakeSource{groups: maxFreshWork / 2, takes: 5 * time.Second, shardErr: errors.New("no answer")}
		expectRun(t, c.Recent(t.Context(), s), 1)
		s.takes, s.shardErr = 0, nil
		expectRun(t, c.Recent(t.Context(), s), 1)
		time.Sleep(3 * time.Second)
		expectRun(t, c.Recent(t.Context(), s), 2)
	})
}

func TestFailedShardLeavesTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := &Cache{}, &fakeSource{groups: 1, takes: time.Second, shardErr: errors.New("unreadable")}
		result := c.Quick(t.Context(), s)
		expectRun(t, result, 1)
		if result.IsComplete() || !errors.Is(result.GroupsUnknown, s.shardErr) {
			t.Errorf("the result is complete: %t, %v", result.IsComplete(), result.GroupsUnknown)
		}
		expectRun(t, c.Quick(t.Context(), s), 1) // scrapes do not wait for a lasting failure again and again
		expectRun(t, c.Recent(t.Context(), s), 3)
	})
}

// buggySource panics in one step of a computation.
type buggySource struct {
	fakeSource
	step string
}

func (s *buggySource) enter(step string) {
	if step == s.step {
		panic("bug")
	}
}

func (s *buggySource) Scan(shard int, visit func(Scanned)) error {
	if err := s.fakeSource.Scan(shard, visit); shard > 0 {
		return err
	}
	s.enter("scan")
	return panics.Catch(func() { s.enter("callback of the scan") })
}

func (s *buggySource) Lines([]timeline.Query) []*timeline.Line {
	s.enter("search")
	return nil
}

func TestPanicFailsOneComputation(t *testing.T) {
	for _, step := range []string{"scan", "callback of the scan", "search"} {
		t.Run(step, func(t *testing.T) {
			panicstest.Expect(t, 1, 0)
			c, s := &Cache{}, &buggySource{fakeSource{groups: 1}, step}
			result := c.Fresh(t.Context(), s)
			if _, found := result.Find(0, "0"); found || !errors.Is(result.GroupsUnknown, panics.ErrRecovered) {
				t.Errorf("the group has a lag: %t; error: %v", found, result.GroupsUnknown)
			}
			s.step = ""
			expectRun(t, c.Fresh(t.Context(), s), 2)
		})
	}
}
