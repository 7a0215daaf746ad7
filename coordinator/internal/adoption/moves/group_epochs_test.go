package moves_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
)

// joinAndLeave raises the epoch of the consumer group g by two each time. It returns the member with its last epoch.
func joinAndLeave(n *coordinator.Node, times int) (m member) {
	for range times {
		m = join(n, "g", true)
		do[any](n, member{"g", m.id, -1, true}.rejoinRequest())
	}
	return m
}

func TestEpochsGrowThroughMoves(t *testing.T) {
	for _, times := range []int{1, 5, 400} {
		inWorld(t, fmt.Sprint(times), func(w *world) {
			stale := joinAndLeave(w.kcoord, times)
			w.failWith(func(kmsg.Request) error {
				time.Sleep(10 * time.Millisecond) // so 800 epochs take longer than requests may wait
				return nil
			})
			w.expect(giveBack, "moved")
			w.failWith(nil)
			m := w.runningAtBroker(true)
			if m.generation <= stale.generation || stale.commit(w.broker, 9) == nil {
				w.t.Errorf("epoch %d at the broker does not fence epoch %d", m.generation, stale.generation)
			}
			w.expect(take, "moved")
			if stale.commit(w.kcoord, 9) == nil {
				w.t.Error("kcoord accepts the stale commit after a take")
			}
		})
	}
}

func TestGiveBackLeavesALargeGapOfEpochs(t *testing.T) {
	inWorld(t, "1200 epochs", func(w *world) {
		joinAndLeave(w.kcoord, 600)
		var requests atomic.Int32
		w.failWith(func(kmsg.Request) error {
			requests.Add(1)
			return nil
		})
		w.expect(giveBack, "moved")
		if n := requests.Load(); n > 100 {
			w.t.Errorf("the give-back has sent %d requests", n)
		}
	})
}

// The members join at the broker without a give-back if kcoord is lost, or if a restored backup lacks their group.
func TestMirrorRaisesTheEpoch(t *testing.T) {
	inWorld(t, "60 epochs", func(w *world) {
		w.kcoord.ConfigureMirror(coordinator.MirrorConfig{Enabled: true, Interval: time.Second, Rate: 100})
		joinAndLeave(w.kcoord, 30)
		m := join(w.kcoord, "g", true)
		for offset := range int64(5) {
			w.must(m.commit(w.kcoord, offset))
			time.Sleep(5 * time.Second)
		}
		there := do[group.Observed](w.broker, group.Observe{Group: "g"})
		if there.Generation != m.generation+1 || len(there.Members) > 0 {
			w.t.Errorf("the broker has epoch %d and %d members, and kcoord has epoch %d", there.Generation, len(there.Members), m.generation)
		}
	})
}
