package mirror

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// rising has a low rate, so that few groups need more.
var rising = Config{Enabled: true, Interval: time.Second, Rate: 10, RateMayRise: true}

// keepBusy lets groups commit the time once a second. It returns the broker's commits per second and the highest reported
// age. That age must cover the age of the copies.
func (w *world) keepBusy(groups int, d time.Duration) (rate float64, age time.Duration) {
	w.t.Helper()
	var before, after int
	prefix := fmt.Sprint("of ", groups, ": ")
	w.do(func() { before = w.commits })
	for range d / time.Second {
		for i := range groups {
			w.commit(fmt.Sprint(prefix, i), time.Now().UnixMilli())
		}
		w.pass(time.Second)
		reported := w.Stats().Age
		age = max(age, reported)
		w.do(func() {
			after = w.commits
			for id, copied := range w.copy {
				next := time.UnixMilli(copied[0].Offset).Add(time.Second + 2*time.Millisecond) // the first missing commit
				if actual := time.Since(next); actual > reported && strings.HasPrefix(id, prefix) {
					w.t.Fatalf("the copy of %s is %s old, but the mirror reports %s", id, actual, reported)
				}
			}
		})
	}
	return float64(after-before) / d.Seconds(), age
}

func TestRateFollowsTheNeed(t *testing.T) {
	for _, groups := range []int{500, 3000} {
		run(t, fmt.Sprint(groups, " busy groups"), func(w *world) {
			w.pass(swept)
			w.Configure(rising)
			need := float64(groups) / targetWait.Seconds()
			if rate, age := w.keepBusy(groups, time.Minute); age > targetWait+3*time.Second || rate > 1.1*need {
				w.t.Errorf("the age is %s at %.0f groups a second, and %.0f are enough", age, rate, need)
			}
		})
	}
	run(t, "a burst", func(w *world) {
		w.pass(swept)
		w.Configure(rising)
		w.keepBusy(3000, time.Second)
		w.pass(targetWait + time.Second)
		w.expectCommits(3000)
		if rate, _ := w.keepBusy(100, 20*time.Second); rate > 11 {
			w.t.Errorf("the rate stays at %.0f", rate)
		}
	})
	run(t, "a rate that the user sets is a limit", func(w *world) {
		w.Configure(rising)
		w.keepBusy(3000, 5*time.Second)
		w.Configure(Config{Enabled: true, Interval: time.Second, Rate: 10})
		if rate, age := w.keepBusy(3000, 40*time.Second); rate > 11 || age < 40*time.Second {
			w.t.Errorf("the age is %s at %.0f groups a second", age, rate)
		}
	})
}

func TestConnectionsFollowTheRate(t *testing.T) {
	for groups, want := range map[int]int{500: 8, 20_000: 12} {
		run(t, fmt.Sprint(groups, " changed groups"), func(w *world) {
			w.pass(swept)
			w.Configure(rising)
			w.do(func() { w.latency = 10 * time.Millisecond }) // the broker waits for its replicas
			w.keepBusy(groups, time.Second)
			w.pass(targetWait + time.Second)
			w.expectCommits(groups)
			w.do(func() {
				if w.mostInFlight != want {
					w.t.Errorf("%d commits were in flight, want %d", w.mostInFlight, want)
				}
			})
		})
	}
}

func TestLargeBatchAtSlowBroker(t *testing.T) {
	run(t, "leaves the rest to the retries", func(w *world) {
		w.pass(swept)
		w.do(func() { w.latency = slowBatch + time.Second })
		var groups []string
		for i := range maxBatch {
			groups = append(groups, fmt.Sprint("g", i))
			w.put(w.kcoord, groups[i], 1)
		}
		began := time.Now()
		w.run(w.t.Context(), w.queue.takeQuiet(groups), update)
		if took := time.Since(began); took > requestTimeout {
			w.t.Errorf("the batch has taken %s", took)
		}
		w.do(func() { w.latency = 0 })
		w.pass(later)
		w.expect(groups[maxBatch-1], "", 1)
	})
}

func TestFailuresBackOff(t *testing.T) {
	var d demand
	o := outcome{groups: 100, done: 40, failed: 60}
	d.update(o, 1900)
	if d.rate() != d.need/2 || d.need != 100 {
		t.Errorf("after a batch that mostly fails, the rate is %.0f, and the need %.0f", d.rate(), d.need)
	}
}

func TestRateBacksOff(t *testing.T) {
	const groups, need = 3000, 150
	for name, strain := range map[string]func(*world){
		"slow":      func(w *world) { w.latency = slowResponse + 100*time.Millisecond },
		"throttled": func(w *world) { w.throttle = 10 * time.Millisecond },
		"failing":   func(w *world) { w.refusals[kmsg.OffsetCommit] = kerr.CoordinatorNotAvailable.Code },
	} {
		run(t, name, func(w *world) {
			w.pass(swept)
			w.Configure(rising)
			w.keepBusy(groups, 5*time.Second)
			w.do(func() { strain(w) })
			w.keepBusy(groups, 10*time.Second)
			if rate, _ := w.keepBusy(groups, 20*time.Second); rate > 12 {
				w.t.Errorf("a strained broker gets %.0f commits a second", rate)
			}
			w.do(func() { w.latency, w.throttle, w.refusals[kmsg.OffsetCommit] = 0, 0, 0 })
			w.keepBusy(groups, maxHalvings*recovery+targetWait)
			if rate, age := w.keepBusy(groups, 10*time.Second); rate < 0.9*need || age > targetWait+3*time.Second {
				w.t.Errorf("afterwards the age is %s at %.0f groups a second", age, rate)
			}
		})
	}
	run(t, "the throttle time is a pause", func(w *world) {
		w.pass(swept)
		w.do(func() { w.throttle = time.Second })
		if rate, _ := w.keepBusy(1000, 10*time.Second); rate == 0 || rate > normalBatch {
			w.t.Errorf("the broker gets %.0f commits a second", rate)
		}
	})
}

func TestAgeCoversChangesBeyondTheQueue(t *testing.T) {
	run(t, "until a sweep has found them", func(w *world) {
		w.pass(swept)
		w.Configure(Config{Enabled: true, Interval: time.Hour, Rate: 1})
		for i := range maxEntries {
			w.Changed(fmt.Sprint("queued", i), false)
		}
		for i := range 10 {
			w.commit(fmt.Sprint("g", i), 1)
		}
		w.queue.clear() // as if these groups had got their rounds
		for _, step := range []time.Duration{time.Millisecond, 5 * time.Second} {
			w.pass(step)
			w.expect("g9", "")
			if w.Stats().Age < step {
				w.t.Errorf("after %s: %+v", step, w.Stats())
			}
		}
		w.pass(later)
		w.expect("g9", "", 1)
		if w.Stats().Age != 0 {
			w.t.Errorf("after the sweep: %+v", w.Stats())
		}
	})
}
