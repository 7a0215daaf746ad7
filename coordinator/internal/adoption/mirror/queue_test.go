package mirror

import (
	"strconv"
	"sync"
	"testing"
	"time"
)

// TestStatsOfAGrowingQueue checks that stats counts each old group once, although the map grows during its pauses.
func TestStatsOfAGrowingQueue(t *testing.T) {
	const bypassed, added = 20_000, 50_000
	var q queue
	q.clear()
	for i := range bypassed {
		q.entries["bypassed-"+strconv.Itoa(i)] = &entry{err: ErrBypassed}
	}
	since := time.Now().Add(-time.Hour)
	q.entries["oldest"] = &entry{since: since}
	expect := func(leastBacklog int) {
		t.Helper()
		s := q.stats()
		if s.Bypassed != bypassed || s.Backlog < leastBacklog || s.Backlog > 1+added || s.Age < time.Hour || s.Age > time.Since(since) {
			t.Errorf("got %+v, want %d bypassed groups, %d to %d others, and an age of an hour", s, bypassed, leastBacklog, 1+added)
		}
	}

	var adding sync.WaitGroup
	adding.Go(func() {
		for i := range added {
			q.add(strconv.Itoa(i), false, time.Second)
		}
	})
	for range 10 {
		expect(1)
	}
	adding.Wait()
	expect(1 + added)
}
