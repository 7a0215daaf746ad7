package upstream

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/storage/memlog"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

// TestRecreatedTopics deletes a topic and creates it again, while brokers lag, are silent or list their topics slowly, and
// coordinators restart or are elected. No fetch may return an offset of another topic, or miss an acknowledged commit for the
// current one.
//
// Like Kafka's coordinator, kcoord cannot know better if only outdated brokers answer. So no broker is silent while one lags.
func TestRecreatedTopics(t *testing.T) {
	slow.LimitChecks(t)
	rapid.Check(t, func(t *rapid.T) {
		rapid.SyncTest(t, func(t *rapid.T) {
			w := &recreatedWorld{t: t, fleet: newFleet(3, offsetsTopic), isGateway: rapid.Bool().Draw(t, "gateway"), store: memlog.New(coordinator.Index)}
			w.create()
			for i := range w.views {
				w.startView(i)
			}
			w.open()
			defer w.close()
			time.Sleep(time.Second)
			w.commit()
			for range 40 {
				w.step()
				synctest.Wait()
			}
			w.heal()
			time.Sleep(2 * time.Minute)
			if !w.fetch() {
				t.Fatal("the consumer still waits, although all brokers have recovered")
			}
		})
	})
}

// recreatedWorld has two kcoords that share a log, and one group that reads the topic "a". Its offsets only grow, so each commit
// looks like the continuation of the previous one.
type recreatedWorld struct {
	t         *rapid.T
	fleet     fleet
	isGateway bool
	lagging   int32 // a key of fleet, or 0

	views  [2]*Broker
	leader atomic.Int32 // an index of views
	node   atomic.Pointer[coordinator.Node]
	store  *memlog.Backend

	created    byte  // the id of the latest topic
	exists     bool  // that topic is not deleted
	sent       int64 // the offset of the latest commit
	want       int64 // the latest acknowledged offset of the current topic, or -1
	connection uint64
}

func (w *recreatedWorld) startView(i int) {
	o := Options{DialTo: w.fleet.dial, OnDeleted: func(topics map[string][16]byte) (err error) {
		if node := w.node.Load(); node != nil && int(w.leader.Load()) == i {
			_, err = node.DeleteTopicOffsets(topics)
		}
		return err
	}}
	own := fmt.Sprint("node:", i+1)
	if w.isGateway {
		o.Seeds = []string{own, "node:3"}
	} else {
		o.Addr, o.Dial = own, func(ctx context.Context) (net.Conn, error) { return w.fleet.dial(ctx, own) }
	}
	w.views[i] = Open(o)
}

func (w *recreatedWorld) topics() *Topics { return w.views[w.leader.Load()].Topics() }

func (w *recreatedWorld) open() {
	node, err := coordinator.Open(coordinator.Options{
		Backend: w.store, Shards: 1, TxnShards: 1, Topics: w.topics(), Catalog: w.topics().Catalog,
		Group: group.Config{Retention: 24 * time.Hour, RetentionCheckInterval: time.Hour, LegacyTxnCommit: group.AllowLegacy},
	})
	if err != nil {
		w.t.Fatal(err)
	}
	w.node.Store(node)
	w.connection++
}

func (w *recreatedWorld) crash() {
	crashed := w.store
	w.store = crashed.Crash()
	w.node.Swap(nil).Close()
	crashed.Close()
}

func (w *recreatedWorld) close() {
	w.node.Swap(nil).Close()
	w.store.Close()
	for _, view := range w.views {
		view.Close()
	}
	for _, b := range w.fleet {
		b.hangUp()
	}
	time.Sleep(listTimeout) // until the brokers have ended their lists
}

func (w *recreatedWorld) step() {
	steps := []string{"fetch", "commit", "recreate", "wait", "fetch", "commit", "lag", "silence", "heal", "delete", "restart", "elect", "reconnect", "lists"}
	switch rapid.SampledFrom(steps).Draw(w.t, "step") {
	case "fetch":
		w.fetch()
	case "commit":
		w.commit()
	case "reconnect":
		w.connection++
	case "delete":
		w.delete()
	case "recreate":
		w.delete()
		w.create()
	case "wait":
		time.Sleep(rapid.SampledFrom([]time.Duration{300 * time.Millisecond, 4 * time.Second, 45 * time.Second}).Draw(w.t, "time"))
	case "lists":
		delay := rapid.SampledFrom([]time.Duration{0, 2 * time.Second, 4 * time.Second}).Draw(w.t, "delay")
		w.fleet.each(func(b *broker) { b.listDelay = delay })
	case "heal":
		w.heal()
	case "lag":
		w.heal()
		time.Sleep(skipFailedFor + defaultTimeout)
		w.lagging = rapid.Int32Range(1, 3).Draw(w.t, "broker")
	case "silence":
		w.heal()
		hangs := rapid.Bool().Draw(w.t, "hangs")
		for _, id := range rapid.SampledFrom([][]int32{{1, 2, 3}, {1}, {2}, {1, 3}}).Draw(w.t, "brokers") {
			w.fleet[id].with(func() { w.fleet[id].hangs, w.fleet[id].down = hangs, !hangs })
		}
	case "restart":
		w.crash()
		w.views[w.leader.Load()].Close()
		w.startView(int(w.leader.Load()))
		w.open()
	case "elect":
		w.crash()
		w.leader.Store(1 - w.leader.Load())
		w.open()
	}
}

func (w *recreatedWorld) heal() {
	w.fleet.each(func(b *broker) { b.hangs, b.down = false, false })
	w.lagging = 0
	w.publish()
}

func (w *recreatedWorld) delete() {
	w.exists, w.want = false, -1
	w.publish()
	if rapid.Bool().Draw(w.t, "through kcoord") {
		w.topics().ChangedByName([]string{"a"}, true)
	}
	time.Sleep(25 * time.Millisecond) // see verifiedFor
}

// create also replaces the consumer.
func (w *recreatedWorld) create() {
	w.created++
	w.exists, w.want = true, -1
	w.connection++
	w.publish()
	time.Sleep(25 * time.Millisecond)
}

func (w *recreatedWorld) publish() {
	for node, b := range w.fleet {
		if node != w.lagging {
			b.with(func() {
				delete(b.topics, "a")
				if w.exists {
					b.topics["a"] = Topic{"a", [16]byte{9, w.created}, 1}
				}
			})
		}
	}
}

// commit finds the topic as the handlers of api/kafka do.
func (w *recreatedWorld) commit() {
	if !w.exists {
		return
	}
	lookup := w.topics().Lookup(1)
	lookup.AddName("a", 0)
	lookup.Ask(context.Background())
	known := lookup.ByName["a"]
	if known == nil {
		return
	}
	w.sent++
	node := w.node.Load()
	if rapid.Bool().Draw(w.t, "in a transaction") {
		resp, ok := reply[group.TxnCommitted](node.Group, group.Request(group.TxnCommit{Connection: w.connection, TxnOffsetCommitRequest: &kmsg.TxnOffsetCommitRequest{
			Version: 5, Group: "g", Generation: -1, ProducerID: 7, Topics: []kmsg.TxnOffsetCommitRequestTopic{{
				Topic: "a", TopicID: known.ID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: w.sent, LeaderEpoch: -1}},
			}},
		}}))
		if ok && resp.Topics[0].Partitions[0].ErrorCode == 0 {
			node.Marker(0, group.Marker{Producer: 7, Commit: true}, func(group.Response, error) {})
			synctest.Wait()
			w.want = w.sent
		}
		return
	}
	resp, ok := reply[*kmsg.OffsetCommitResponse](node.Group, group.Request(&group.CommitBy{
		Sender: group.NewSender(history.Actor{}, w.connection),
		Commit: group.Commit{OffsetCommitRequest: &kmsg.OffsetCommitRequest{
			Version: 9, Group: "g", Generation: -1, RetentionTimeMillis: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
				Topic: "a", TopicID: known.ID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: w.sent, LeaderEpoch: -1}},
			}},
		}},
	}))
	if ok && resp.Topics[0].Partitions[0].ErrorCode == 0 {
		w.want = w.sent
	}
}

// fetch returns false if the consumer must retry.
func (w *recreatedWorld) fetch() bool {
	var id [16]byte
	if known := w.topics().Find([]byte("a")); known != nil {
		id = known.ID
	}
	resp, ok := reply[*kmsg.OffsetFetchResponseGroup](w.node.Load().Group, group.Request(group.Fetch{OffsetFetchRequestGroup: &kmsg.OffsetFetchRequestGroup{
		Group: "g", MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "a", TopicID: id, Partitions: []int32{0}}},
	}}))
	if ok && resp.Topics[0].Partitions[0].Offset != w.want {
		w.t.Fatalf("topic %d (exists: %t) has the offset %d, want %d", w.created, w.exists, resp.Topics[0].Partitions[0].Offset, w.want)
	}
	return ok
}
