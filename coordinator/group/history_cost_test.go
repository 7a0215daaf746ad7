package group

import (
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

// steadyApp commits ten partitions at a steady pace.
type steadyApp struct {
	*story
	percent int // of the partitions that a commit has
	offset  int64
}

func newSteadyApp(t *testing.T, seed uint64, style string, pace int64, percent int) *steadyApp {
	a := &steadyApp{story: newStory(t.Fatalf, seed), percent: percent}
	a.style, a.pace, a.tasks = style, pace, []*task{{client: "app", connection: a.connect() | history.HasFetched}}
	if a.hasMembers() {
		a.join(a.tasks...)
	}
	return a
}

// historyBytes commits several times, and returns the size of the new events.
func (a *steadyApp) historyBytes(commits int) (size int) {
	first := len(a.h.Log)
	for range commits {
		a.offset += a.pace
		offsets := map[int32]int64{}
		for p := range int32(10) {
			if a.IntN(100) < a.percent {
				offsets[p] = a.offset
			}
		}
		a.advance(5 * time.Second)
		a.commit(a.tasks[0], offsets, a.style == "transactions")
	}
	for _, r := range a.h.Log[first:] {
		if history.IsKey(r.Key) {
			size += len(r.Key) + len(r.Value)
		}
	}
	return size
}

// TestHistoryBytesOfSteadyGroup counts the bytes of ten commits in each phase.
func TestHistoryBytesOfSteadyGroup(t *testing.T) {
	phases := []struct {
		name  string
		begin func(*steadyApp)
		most  int
	}{
		{"its creation", func(*steadyApp) {}, 200},
		{"a restart before its first sample", (*steadyApp).restart, 0},
		{"a restart", (*steadyApp).restart, 0},
		{"an eviction", func(a *steadyApp) {
			if !a.hasMembers() {
				a.h.Machine.Unload("g")
			}
		}, 0},
	}
	for _, style := range []string{"assign", "members", "transactions"} {
		for _, pace := range []int64{1, 5000, 1 << 32} {
			for _, percent := range []int{100, 80} {
				for seed := range uint64(10) {
					a := newSteadyApp(t, seed, style, pace, percent)
					for _, phase := range phases {
						phase.begin(a)
						if size := a.historyBytes(10); size > phase.most {
							t.Errorf("%s, steps of %d, %d %%, seed %d: %d bytes after %s", style, pace, percent, seed, size, phase.name)
						}
					}
				}
			}
		}
	}
}

// TestHistoryBytesOfQuietPartitions has a consumer that commits all partitions, although at most one has moved.
func TestHistoryBytesOfQuietPartitions(t *testing.T) {
	a := newSteadyApp(t, 0, "members", 100, 100)
	a.historyBytes(3)
	a.restart()
	before, offsets := len(a.storedEvents()), map[int32]int64{0: a.offset, 1: a.offset, 2: a.offset}
	a.commit(a.tasks[0], offsets, false)
	for p := range int32(3) {
		offsets[p] += a.pace
		a.advance(time.Minute)
		a.commit(a.tasks[0], offsets, false)
	}
	if events := a.storedEvents()[before:]; len(events) > 0 {
		t.Errorf("%+v", events)
	}
}

func TestHistoryBytesAfterReconnect(t *testing.T) {
	for _, style := range []string{"assign", "members", "transactions"} {
		a := newSteadyApp(t, 0, style, 5000, 100)
		a.historyBytes(10)
		a.reconnect()
		a.percent = 80
		if size := a.historyBytes(10); size > 0 {
			t.Errorf("%s: %d bytes", style, size)
		}
	}
}
