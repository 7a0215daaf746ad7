//go:build kafka && full

package exactlyonce

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/lateproxy"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// fault begins a fault, unless an earlier one still affects its target.
type fault func(*run) (hasBegun bool)

// faults lists the faults by name. In a quorum, those of kcoord hit all nodes at once.
var faults = map[string]fault{
	"kcoord-kill":  (*run).killKcoord,
	"kcoord-pause": (*run).pauseKcoord,
	"broker-kill":  (*run).killBroker,
	"broker-pause": (*run).pauseBroker,
	"worker-kill":  (*run).killWorker,
	"zombie":       (*run).pauseWorker,
	"abort":        (*run).abortTransaction,
	"recreate":     (*run).recreateSideTopic,
	"cut":          (*run).cutConnections,
	"lose-data":    (*run).loseData,

	// The sender's connection breaks. Its request still arrives, usually after the retry.
	"late-marker":  late(1500*time.Millisecond, (*run).proxies, kmsg.WriteTxnMarkers),
	"late-produce": late(4*time.Second, func(r *run) []*lateproxy.Proxy { return r.backs }, kmsg.Produce),
	"late-request": late(4*time.Second, (*run).proxies, kmsg.Produce, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.TxnOffsetCommit, kmsg.EndTxn),
	"late-control": late(4*time.Second, (*run).proxies, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.TxnOffsetCommit, kmsg.EndTxn),

	// The connection stays open. kcoord waits 15 seconds for the response to a marker.
	"slow-marker":  slow(15500*time.Millisecond, 22*time.Second, kmsg.WriteTxnMarkers),
	"slow-produce": slow(time.Second/2, 12*time.Second, kmsg.Produce),
	"slow-offsets": slow(time.Second/2, 12*time.Second, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.TxnOffsetCommit),
	"slow-end":     slow(time.Second/2, 12*time.Second, kmsg.EndTxn),
	"slow-init":    slow(time.Second/2, 12*time.Second, kmsg.InitProducerID),
	"slow-group":   slow(time.Second/2, 12*time.Second, kmsg.JoinGroup, kmsg.SyncGroup, kmsg.Heartbeat, kmsg.ConsumerGroupHeartbeat),
}

// Targets of faults, besides single workers. At most one broker fails at a time.
const (
	anyNode   = "kcoord"
	anyBroker = "broker"
)

// damage begins a fault, and schedules its repair.
func (r *run) damage(target any, d time.Duration, begin, repair func()) bool {
	if r.isDamaged[target] {
		return false
	}
	r.isDamaged[target] = true
	begin()
	r.after(d, func() {
		repair()
		r.isDamaged[target] = false
	})
	return true
}

func pick[T any](r *run, from []T) T { return from[r.random.IntN(len(from))] }

// killNodes kills the nodes that a function selects, and restarts them soon.
func (r *run) killNodes(selectNodes func() []*rig.Node) bool {
	var nodes []*rig.Node
	return r.damage(anyNode, r.between(0, 2500*time.Millisecond), func() {
		rig.ExpectRunning(r.t, r.Kcoord.Nodes...)
		nodes = selectNodes()
		for _, n := range nodes {
			n.Kill()
		}
	}, func() {
		for _, n := range nodes {
			n.Start()
		}
	})
}

func (r *run) killKcoord() bool { return r.killNodes(func() []*rig.Node { return r.Kcoord.Nodes }) }

func (r *run) killLeader() bool {
	return r.killNodes(func() []*rig.Node { return []*rig.Node{r.Kcoord.Leader()} })
}

// loseData must make the check find duplicates or a hanging transaction. It needs a single kcoord.
func (r *run) loseData() bool {
	n := r.Kcoord.Nodes[0]
	return r.damage(anyNode, 0, n.LoseDisk, n.Start)
}

func pause[P rig.Target](r *run, target any, d time.Duration, processes ...P) bool {
	var resume func()
	return r.damage(target, d, func() { resume = rig.Pause(r.t, processes...) }, func() { resume() })
}

func (r *run) pauseKcoord() bool {
	return pause(r, anyNode, r.between(time.Second/2, 9*time.Second), r.Kcoord.Nodes...)
}

func (r *run) pauseBroker() bool {
	return pause(r, anyBroker, r.between(time.Second/2, 9*time.Second), pick(r, r.Data))
}

// pauseWorker outlasts the worker's session, and usually its transaction.
func (r *run) pauseWorker() bool {
	w := pick(r, r.workers)
	return pause(r, w, r.between(7*time.Second, 16*time.Second), w)
}

func (r *run) killBroker() bool {
	b := pick(r, r.Data)
	return r.damage(anyBroker, r.between(0, 4*time.Second), b.Kill, b.Start)
}

func (r *run) killWorker() bool {
	w := pick(r, r.workers)
	return r.damage(w, r.between(0, 3*time.Second), func() { r.kill(w) }, w.start)
}

func (r *run) kill(w *worker) {
	rig.ExpectRunning(r.t, w)
	w.Kill()
}

// abortTransaction runs `kcoord txns abort`. The command fails if the worker has no open transaction.
func (r *run) abortTransaction() bool {
	if r.isDamaged[anyNode] || r.isDamaged[anyBroker] { // the command would wait for a repair that cannot run meanwhile
		return false
	}
	out, _ := r.Kcoord.Leader().Admin("txns", "abort", pick(r, r.workers).id, "--yes")
	r.t.Log(out)
	return true
}

func (r *run) recreateSideTopic() bool {
	return r.damage(anyBroker, r.between(0, 3*time.Second), func() {
		_, err := rig.Ask[*kmsg.DeleteTopicsResponse](r.Broker().Direct, &kmsg.DeleteTopicsRequest{
			Version: 4, TopicNames: []string{sideTopic}, TimeoutMillis: 30_000,
		})
		rig.Check(r.t, err)
	}, func() { r.CreateTopic(r.t, sideTopic, 1) })
}

func (r *run) proxies() []*lateproxy.Proxy { return slices.Concat(r.fronts, r.backs) }

// cutConnections closes up to three connections within their next 600 bytes.
func (r *run) cutConnections() bool {
	for range 3 {
		pick(r, r.proxies()).Cut(r.random.Int(), r.random.Int64N(600))
	}
	return true
}

func late(longest time.Duration, proxies func(*run) []*lateproxy.Proxy, keys ...kmsg.Key) fault {
	return func(r *run) bool {
		r.delay(&lateproxy.Delay{Duration: r.between(20*time.Millisecond, longest)}, proxies(r), keys)
		return true
	}
}

// slow delays a request silently. A Produce passes a front and a back proxy, so chance decides which one delays it.
func slow(shortest, longest time.Duration, keys ...kmsg.Key) fault {
	return func(r *run) bool {
		proxies := r.proxies()
		if slices.Contains(keys, kmsg.Produce) {
			proxies = pick(r, [][]*lateproxy.Proxy{r.fronts, r.backs})
		}
		r.delay(&lateproxy.Delay{Duration: r.between(shortest, longest), IsSilent: true}, proxies, keys)
		return true
	}
}

func (r *run) delay(d *lateproxy.Delay, proxies []*lateproxy.Proxy, keys []kmsg.Key) {
	for _, key := range keys {
		d.Keys = append(d.Keys, key.Int16())
	}
	for _, p := range proxies {
		p.Delay(d)
	}
	r.delays = append(r.delays, d)
	r.after(d.Duration, func() {}) // keeps the run going while the request is in flight
}
