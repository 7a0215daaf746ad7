package group

import (
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/history"
)

// steadyApp commits ten partitions at a steady pace.
type steadyApp struct {
	*story
	percent int // of the partitions that a commit has
	offset  int64
}

// beginSteadyApp makes the first commit, which has all partitions.
func beginSteadyApp(t *testing.T, seed uint64, style string, pace int64, percent int) *steadyApp {
	a := &steadyApp{story: newStory(t.Fatalf, seed), percent: 100}
	a.style, a.pace, a.tasks = style, pace, []*task{{client: "app", connection: a.connect() | history.HasFetched}}
	if a.hasMembers() {
		a.join(a.tasks...)
	}
	a.historyBytes(1)
	a.percent = percent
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
		a.h.Advance(5 * time.Second)
		a.commit(a.tasks[0], offsets, a.style == "transactions")
	}
	for _, r := range a.h.Log[first:] {
		if history.IsKey(r.Key) {
			size += len(r.Key) + len(r.Value)
		}
	}
	return size
}

// TestHistoryBytesAfterInterruptions counts the bytes of a group's next four commits.
func TestHistoryBytesAfterInterruptions(t *testing.T) {
	const groups, commits = 10, 4
	const oneEvent = 180
	phases := []struct {
		name      string
		begin     func(*steadyApp)
		lacksPace bool
	}{
		{"the first commit", func(*steadyApp) {}, true},
		{"a reconnect", (*steadyApp).reconnect, false},
		{"an eviction", func(a *steadyApp) {
			if !a.hasMembers() {
				a.reconnect()
				a.historyBytes(1)
				a.h.Machine.Unload("g")
			}
		}, false},
		{"a restart", (*steadyApp).restart, true},
	}
	for _, style := range []string{"assign", "members", "transactions"} {
		for _, pace := range []int64{1, 5000, 1 << 32} {
			for _, percent := range []int{100, 80} {
				sizes := make([]int, len(phases))
				for seed := range uint64(groups) {
					a := beginSteadyApp(t, seed, style, pace, percent)
					for i, phase := range phases {
						phase.begin(a)
						sizes[i] += a.historyBytes(commits)
						a.historyBytes(commits) // so that the next phase has only its own events
					}
				}
				for i, phase := range phases {
					most := 0
					if phase.lacksPace { // the first step may be an accident, and the second one tells
						most = 2 * oneEvent
					}
					if percent < 100 { // a partition that is left out has its events later, and can make a jump in any phase
						most = max(2*most, oneEvent)
					}
					report := t.Logf
					if sizes[i] > groups*most {
						report = t.Errorf
					}
					report("%s, steps of %d, %d %%, after %s: %d bytes; the limit is %d", style, pace, percent, phase.name, sizes[i]/groups, most)
				}
			}
		}
	}
}
