package admin

import (
	"context"
	"errors"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/kcoord/kcoord/api/admin/internal/extras/accidents"
	"github.com/kcoord/kcoord/api/admin/internal/extras/lags"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/panics/panicstest"
)

// hookedLogs calls a function before it returns the range of the topic "orders".
type hookedLogs struct {
	lags.Brokers
	hook func()
}

func (l hookedLogs) Ranges(context.Context, []string) (lag.Ranges, error) {
	l.hook()
	return lag.Ranges{"orders": {0: {End: 100}}}, nil
}

// withExtras runs a test with fake time. The tracker and the sampler run, and the group g has an offset.
func withExtras(t *testing.T, hook func(), test func(*testing.T, *harness, *lags.Logs)) {
	synctest.Test(t, func(t *testing.T) {
		brokers := hookedLogs{hook: hook}
		logs := &lags.Logs{Brokers: brokers, Accidents: accidents.New(brokers)}
		w := &harness{reflectionClient: &reflectionClient{t: t}, node: openNode(t)}
		w.commit("g", 0, 50)
		w.server = New(Options{Coordinator: w.node, CurrentNode: always(w.node), Broker: &Broker{logs: logs}, Metrics: prometheus.NewRegistry()})
		defer w.server.Drain(t.Context())
		test(t, w, logs)
	})
}

// bug panics once after each call of arm, when a given function reaches it.
type bug struct{ function atomic.Pointer[string] }

func (b *bug) arm(function string) { b.function.Store(&function) }

func (b *bug) enter() {
	if f := b.function.Load(); f != nil && strings.Contains(string(debug.Stack()), *f+"(") && b.function.CompareAndSwap(f, nil) {
		panic("bug")
	}
}

func TestPanicInFindings(t *testing.T) {
	panicstest.Expect(t, 3, 0)
	var b bug
	withExtras(t, b.enter, func(t *testing.T, w *harness, logs *lags.Logs) {
		tracker := logs.Accidents
		tracker.Rules = func() lag.Rules { b.enter(); return lag.Rules{} }
		expectAccident := func(when string) {
			if all, err := tracker.Report(t.Context(), w.node, nil); err != nil || all["g"] == nil || all["g"].Reset.At.IsZero() {
				t.Fatalf("%s: %+v, %v", when, all["g"], err)
			}
		}
		b.arm("(*Tracker).read")
		ask[any](t, w.node, group.Delete{Group: "g"})
		time.Sleep(time.Minute)
		expectAccident("after a panic in the background")

		time.Sleep(2*time.Minute + time.Second) // between two rounds
		b.arm("(*Tracker).read")
		if all, _ := tracker.Report(t.Context(), w.node, nil); !all["g"].IsUnread {
			t.Errorf("the previous result counts as current: %+v", all["g"])
		}
		expectAccident("after a panic of a reader")

		b.arm("(*Tracker).enqueueStale")
		if all, err := tracker.Report(t.Context(), w.node, nil); len(all) > 0 || !errors.Is(err, panics.ErrRecovered) {
			t.Errorf("an interrupted round has returned %v, %v", all, err)
		}
		expectAccident("after a panic of a round")
	})
}

func TestPanicInSampler(t *testing.T) {
	panicstest.Expect(t, 1, 0)
	var b bug
	b.arm("SampleLogs")
	withExtras(t, b.enter, func(t *testing.T, w *harness, _ *lags.Logs) {
		time.Sleep(2 * time.Minute)
		if samples, err := w.node.LogSamples(t.Context(), "orders"); len(samples) == 0 {
			t.Errorf("no sample follows the panic: %v", err)
		}
	})
}

// TestPanicInScanForLag panics in callbacks, which the coordinator calls.
func TestPanicInScanForLag(t *testing.T) {
	panicstest.Expect(t, 2, 0)
	withExtras(t, func() {}, func(t *testing.T, w *harness, logs *lags.Logs) {
		source, visit := lags.Source(w.node, logs), func(lag.Scanned) { panic("bug") }
		const shard = 1 // of g
		if err := source.Scan(shard, visit); !errors.Is(err, panics.ErrRecovered) {
			t.Errorf("a scan: %v", err)
		}
		if err := source.Reread(time.Now(), []lag.Suspect{{ID: "g", Shard: shard}}, visit); !errors.Is(err, panics.ErrRecovered) {
			t.Errorf("a second read: %v", err)
		}
		w.commit("g", 0, 60)
	})
}

func TestDrainWaitsForExtras(t *testing.T) {
	var asking atomic.Int32
	slowBroker := func() {
		asking.Add(1)
		defer asking.Add(-1)
		time.Sleep(5 * time.Second)
	}
	withExtras(t, slowBroker, func(t *testing.T, w *harness, _ *lags.Logs) {
		time.Sleep(1500 * time.Millisecond)
		before := asking.Load()
		w.server.Drain(t.Context())
		if after := asking.Load(); before == 0 || after > 0 {
			t.Errorf("%d requests are in flight before Drain, and %d after it", before, after)
		}
	})
}
