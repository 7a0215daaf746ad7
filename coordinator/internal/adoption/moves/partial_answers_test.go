package moves_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster/clustertest"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

func (w *world) changeBroker(change func(*clustertest.Broker)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change(w.fake)
}

// TestBrokerWithoutTopicsKeepsItsGroups plays a broker with ZooKeeper that has just started.
func TestBrokerWithoutTopicsKeepsItsGroups(t *testing.T) {
	for name, prepare := range map[string]func(*world){
		"its disk has the topic": func(*world) {},
		"its disk is hidden": func(w *world) {
			w.changeBroker(func(b *clustertest.Broker) { b.Refusals[kmsg.DescribeLogDirs] = kerr.ClusterAuthorizationFailed.Code })
		},
		"only a broker that is down has the topic": func(w *world) {
			w.owner("other", "")
			w.changeBroker(func(b *clustertest.Broker) { b.Logs = nil })
		},
	} {
		inWorld(t, name, func(w *world) {
			w.must(outsider("g").commit(w.broker, 7))
			logs := w.fake.Logs
			prepare(w)
			w.changeBroker(func(b *clustertest.Broker) {
				b.Refusals[kmsg.Metadata], b.Refusals[kmsg.FindCoordinator] = kerr.UnknownTopicOrPartition.Code, kerr.CoordinatorNotAvailable.Code
			})
			if a, _ := w.kcoord.Owner(w.t.Context(), ownership.Question{Name: entity.Name{ID: "g"}}); a.Owner != ownership.Nobody {
				w.t.Errorf("the group belongs to %s", a.Owner)
			}
			w.expect(take, "refused")
			w.changeBroker(func(b *clustertest.Broker) { b.Logs, b.Refusals = logs, nil })
			time.Sleep(time.Second)
			w.expectOwner(w.broker, 7)
		})
	}
}

func TestMovesDropNoOffset(t *testing.T) {
	inWorld(t, "the broker lacks the topic", func(w *world) {
		w.must(outsider("g").commit(w.broker, 7))
		w.changeBroker(func(b *clustertest.Broker) { delete(b.Topics, "t") })
		w.expect(take, "moved")
		w.expect(giveBack, `does not know the topic "t"`)
		w.expectOwner(w.kcoord, 7)
	})
	inWorld(t, "the broker's log lacks an offset", func(w *world) {
		w.runningAtBroker(false)
		w.changeBroker(func(b *clustertest.Broker) { b.Logs[0].Batches = b.Logs[0].Batches[:len(b.Logs[0].Batches)-1] })
		w.expect(forceTake, "refused: its partition of __consumer_offsets lacks its offsets")
		w.expectOwner(w.broker, 1)
	})
}
