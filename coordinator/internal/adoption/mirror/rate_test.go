package mirror

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// lowRate lets few groups exceed the rate.
var lowRate = Config{Enabled: true, Interval: time.Second, Rate: 10}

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
				next := time.UnixMilli(copied[entity.PartitionOf("t", 0)].Offset).Add(time.Second + 2*time.Millisecond) // the first missing commit
				if actual := time.Since(next); actual > reported && strings.HasPrefix(id, prefix) {
					w.t.Fatalf("the copy of %s is %s old, but the mirror reports %s", id, actual, reported)
				}
			}
		})
	}
	return float64(after-before) / d.Seconds(), age
}

func TestAgeFollowsFromTheRate(t *testing.T) {
	for _, groups := range []int{200, 1000} {
		run(t, fmt.Sprint(groups, " busy groups"), func(w *world) {
			w.pass(swept)
			w.Configure(lowRate)
			want := time.Duration(groups/lowRate.Rate) * time.Second
			if rate, age := w.keepBusy(groups, 2*want); (age-want).Abs() > want/10 || rate > 10.5 {
				w.t.Errorf("the age is %s at %.1f groups a second, want %s", age, rate, want)
			}
		})
	}
}

func TestStalled(t *testing.T) {
	const groups, alertAt = 1000, time.Minute
	for name, fault := range map[string]func(*world){
		"slow":      func(w *world) { w.latency = 1500 * time.Millisecond },
		"throttled": func(w *world) { w.throttle = 2 * time.Second },
		"failing":   func(w *world) { w.broker.Refusals[kmsg.OffsetCommit] = kerr.CoordinatorNotAvailable.Code },
	} {
		run(t, name, func(w *world) {
			w.Configure(lowRate)
			for i := range 100 { // the sweep finds nothing to do for them
				w.commit(fmt.Sprint("idle", i), 1)
			}
			expect := func(when string, after time.Duration, isStalled bool) {
				w.keepBusy(groups, after)
				if s := w.Stats(); s.Age < alertAt || (s.Stalled > alertAt) != isStalled {
					w.t.Errorf("%s the fault: %+v", when, s)
				}
			}
			expect("before", 2*alertAt, false)
			w.do(func() { fault(w) })
			expect("during", 2*alertAt, true)
			w.do(func() { w.latency, w.throttle, w.broker.Refusals[kmsg.OffsetCommit] = 0, 0, 0 })
			expect("after", alertAt, false)
		})
	}
}

func TestRewindGoesFirst(t *testing.T) {
	for name, before := range map[string]func(*world){
		"busy groups": func(w *world) { w.keepBusy(1000, time.Second) },
		"retries": func(w *world) {
			w.do(func() { w.broker.Refusals[kmsg.OffsetCommit] = kerr.CoordinatorNotAvailable.Code })
			w.keepBusy(1000, time.Second)
			w.commit("g", 9)
			for w.queue.latestError("g") == nil {
				w.pass(time.Second)
			}
			w.do(func() { w.broker.Refusals[kmsg.OffsetCommit] = 0 })
		},
		"a full queue": func(w *world) {
			for i := range maxEntries {
				w.Changed(fmt.Sprint("queued", i), false)
			}
			for i := range 1000 { // the sweep reaches them first
				w.put(w.kcoord, fmt.Sprint("a", i), 1)
			}
		},
	} {
		run(t, name, func(w *world) {
			w.commit("g", 5)
			w.pass(swept)
			w.Configure(lowRate)
			before(w)
			w.put(w.kcoord, "g", 1)
			w.Changed("g", true)
			w.pass(5 * time.Second)
			w.expect("g", "", 1)
		})
	}
}

func TestConnectionsFollowTheRate(t *testing.T) {
	const groups = 500
	for rate, want := range map[int]int{250: 8, 1000: 12} {
		run(t, fmt.Sprint(rate, " groups a second"), func(w *world) {
			w.pass(swept)
			w.Configure(Config{Enabled: true, Interval: time.Second, Rate: rate})
			w.do(func() { w.latency = 10 * time.Millisecond }) // the broker waits for its replicas
			w.keepBusy(groups, time.Second)
			w.pass(later)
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
		w.run(w.t.Context(), w.queue.takeQuiet(groups), update, w.own)
		if took := time.Since(began); took > requestTimeout {
			w.t.Errorf("the batch has taken %s", took)
		}
		w.do(func() { w.latency = 0 })
		w.pass(later)
		w.expect(groups[maxBatch-1], "", 1)
	})
}

func TestThrottle(t *testing.T) {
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
