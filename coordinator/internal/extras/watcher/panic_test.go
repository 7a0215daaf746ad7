package watcher_test

import (
	"context"
	"errors"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/panics/panicstest"
	"github.com/kcoord/kcoord/storage"
)

// buggyBroker panics once, when a function of the watcher asks for the catalog or sends a request.
type buggyBroker struct {
	*broker
	function string
	isArmed  atomic.Bool
}

func (b *buggyBroker) enter() {
	if b.isArmed.Load() && strings.Contains(string(debug.Stack()), b.function+"(") && b.isArmed.Swap(false) {
		panic("bug")
	}
}

func (b *buggyBroker) Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	b.enter()
	return b.broker.Send(ctx, node, req)
}

func TestWatcherRecoversFromPanics(t *testing.T) {
	for function, endsSession := range map[string]bool{
		"(*session).followCatalog": true,
		"(*session).beginRecord":   true, // under the lock
		"(*sweeper).list":          true,
		"(*Watcher).fetch":         false,
		"question.askCoordinator":  false,
		"(*Watcher).Verify":        false,
	} {
		t.Run(function, func(t *testing.T) {
			panicstest.Expect(t, 1, 0)
			synctest.Test(t, func(t *testing.T) { survivePanic(t, function, endsSession) })
		})
	}
}

func TestNewGroupsDoNotWaitForAWatcherThatKeepsFailing(t *testing.T) {
	panicstest.Expect(t, 4, 0)
	synctest.Test(t, func(t *testing.T) {
		b := &buggyBroker{broker: &broker{}, function: "(*session).followCatalog"}
		w := newWorld(t.Fatalf, b.broker)
		var isBroken atomic.Bool
		w.options.Catalog = func() *group.Catalog {
			b.isArmed.Store(isBroken.Load())
			b.enter()
			return w.catalog.Load()
		}
		w.check(w.start())
		defer w.stop()
		w.check(w.sync())
		ask := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := w.Watcher().LogHasOffsets(ctx, "new", time.Now())
			return err
		}
		isBroken.Store(true)
		if ask() == nil {
			t.Error("after one failure, a name counts as new")
		}
		time.Sleep(10 * time.Second)
		if err := ask(); err != nil {
			t.Errorf("after four failures, a new name still waits: %v", err)
		}
	})
}

// The session that has read the group fails before it stores the group. The next session must read the log again before it
// answers.
func TestNewSessionEndsNoWaitForAnEarlierRead(t *testing.T) {
	panicstest.Expect(t, 1, 0)
	synctest.Test(t, func(t *testing.T) {
		b := &buggyBroker{broker: &broker{latency: time.Millisecond}, function: "(*session).followCatalog"}
		w := newWorld(t.Fatalf, b.broker)
		w.options.Catalog = func() *group.Catalog { b.enter(); return w.catalog.Load() }
		w.options.History.Enabled = false // an event would store the group at once
		b.append("other", storage.Txn{}, offsetRecords("other", map[int32]int64{0: 1}, 0)...)
		w.check(w.start())
		defer w.stop()
		since := time.Now()
		w.check(w.sync())
		b.append("g", storage.Txn{}, offsetRecords("g", map[int32]int64{0: 400}, 0)...)
		w.check(w.sync())
		synctest.Wait()

		b.isArmed.Store(true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if has, err := w.Watcher().LogHasOffsets(ctx, "g", since); !has || err != nil {
			t.Errorf("LogHasOffsets returns %t, %v for a group with offsets", has, err)
		}
	})
}

func survivePanic(t *testing.T, function string, endsSession bool) {
	b := &buggyBroker{broker: &broker{}, function: function}
	w := newWorld(t.Fatalf, b.broker)
	w.options.Cluster = func() (cluster.Sender, func()) { return b, func() {} }
	w.options.Catalog = func() *group.Catalog { b.enter(); return w.catalog.Load() }
	b.append("g", storage.Txn{}, offsetRecords("g", map[int32]int64{0: 50}, 0)...)
	w.check(w.start())
	defer w.stop()
	w.check(w.sync())

	b.isArmed.Store(true)
	b.append("g", storage.Txn{}, offsetRecords("g", map[int32]int64{0: 5}, 0)...)
	for i := 0; i < 600 && b.isArmed.Load(); i++ {
		if !endsSession {
			_ = w.Watcher().ScanVerified(t.Context(), []string{"g"}, func(lag.Scanned) {})
		}
		time.Sleep(100 * time.Millisecond)
	}
	synctest.Wait()
	if all, err := w.offsets(); endsSession && (len(all) > 0 || !errors.Is(err, panics.ErrRecovered)) {
		t.Errorf("just after the panic: %v, %v", all, err)
	}
	w.do(group.Describe{Group: "own"})
	w.check(w.sync())
	if all, err := w.offsets(); all["g"][0] != 5 || err != nil {
		t.Errorf("after the recovery: %v, %v", all, err)
	}
}
