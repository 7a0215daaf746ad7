package simulation

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/test/helpers/slow"
)

const (
	// recoveryRounds bounds the heartbeats until a group has recovered from any faults. The sessions of crashed
	// members and a rebalance must time out, and lost work in the background must be repeated.
	recoveryRounds = 45
	// rebalanceRounds bounds the heartbeats of a rebalance without faults.
	rebalanceRounds = 4
)

func TestConsumerGroup(t *testing.T) {
	slow.LimitChecks(t)
	rapid.Check(t, func(t *rapid.T) { newWorld(t, false).run(300) })
}

func TestMigratingGroup(t *testing.T) {
	slow.LimitChecks(t)
	rapid.Check(t, func(t *rapid.T) { newWorld(t, true, false).run(300) })
}

// TestUpgradeDuringRebalance lets the first member of the consumer protocol join a classic group in any state.
func TestUpgradeDuringRebalance(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t, true)
		for slot := range 1 + w.choices.IntN(3) {
			w.round()
			w.start(slot, pick(w, false, true))
		}
		for range w.choices.IntN(3) {
			w.slowRound()
		}
		w.classic = []bool{false}
		w.start(3, false)
		w.clients[3].exchange()
		w.classic = []bool{true, false}
		w.run(20)
	})
}

// run lets faults happen, and then expects the group to converge, also after one more change.
func (w *world) run(maxSteps int) {
	for range maxSteps * rapid.IntRange(1, 8).Draw(w.t, "eighths") / 8 {
		w.step()
	}
	if pick(w, true, false) {
		w.slowRound()
		w.background = nil
	}
	w.logf("the faults end")
	w.converge(recoveryRounds)
	for range 12 { // until the regular expressions may be resolved again
		w.round()
	}
	w.converge(1)
	for _, cl := range w.claims[max(len(w.claims)-30, 0):] {
		w.checkCommit(*cl, false)
	}

	fenced := func() (n int) {
		for _, c := range w.running() {
			n += c.fenced
		}
		return n
	}
	slot := w.choices.IntN(len(w.clients))
	switch change := pick(w, "member", "topic", "failover"); {
	case change == "topic" && w.topics["a"].Partitions > 0:
		w.growTopic("a", 2)
	case change == "failover":
		w.crash()
	case w.clients[slot] == nil:
		w.start(slot, false)
	default:
		w.clients[slot].leave(false)
		w.clients[slot] = nil
	}
	before := fenced()
	w.converge(rebalanceRounds)
	if fenced() != before {
		w.t.Fatal("a member was fenced without a fault")
	}
	w.checkStored()
}

// step does one random thing.
func (w *world) step() {
	slot := w.choices.IntN(len(w.clients))
	c := w.clients[slot]
	action := pick(w,
		"exchange", "exchange", "exchange", "exchange", "exchange", "exchange", "poll", "poll", "read", "revoke", "revoke", "round",
		"slow round", "slow round",
		"lose", "stop", "stop", "subscribe", "commit", "commit", "background", "wait", "topic", "crash", "check")
	switch {
	case action == "round":
		w.round()
	case action == "slow round":
		w.slowRound()
	case action == "wait":
		w.Advance(pick(w, 100*time.Millisecond, interval, 3*interval, timeout))
	case action == "topic":
		w.changeTopic()
	case action == "crash":
		w.crash()
		if pick(w, true, false) {
			w.learnTopics()
		}
	case action == "check":
		w.checkStored()
	case action == "background" && len(w.background) > 0:
		w.finishBackground(w.choices.IntN(len(w.background)), pick(w, false, false, true))
	case action == "commit" && len(w.claims) > 0:
		cl := w.claims[len(w.claims)-1-w.choices.IntN(min(len(w.claims), 20))]
		w.checkCommit(*cl, pick(w, false, true))
	case c == nil:
		w.start(slot, pick(w, false, true))
		w.clients[slot].exchange()
	case action == "stop":
		if how := pick(w, "leave", "restart", "crash"); how == "crash" {
			c.logf("crashes")
		} else {
			c.leave(how == "restart" && c.instance != nil)
		}
		w.clients[slot] = nil
	default:
		c.step(action)
	}
}

func (c *client) step(action string) {
	switch action {
	case "poll":
		c.poll()
	case "read":
		c.read()
	case "revoke":
		c.revoke()
	case "subscribe":
		c.subscribe()
	case "lose":
		c.poll()
		c.disconnect()
	default:
		c.exchange()
	}
}

// exchange sends a request and handles the response, unless the coordinator parks the request.
func (c *client) exchange() {
	c.poll()
	c.w.Sync()
	c.read()
}

func (w *world) changeTopic() {
	name := pick(w, "a", "b", "c")
	change := pick(w, "grow", "grow", "delete", "recreate")
	if change != "grow" {
		w.deleteTopic(name)
	}
	if change != "delete" {
		w.growTopic(name, pick(w, int32(1), 3))
	}
}

// round lets a heartbeat interval pass without faults. Clients confirm an assignment, join and sync without waiting.
func (w *world) round() {
	w.learnTopics()
	w.Advance(interval)
	for turn := range 6 {
		for len(w.background) > 0 {
			w.finishBackground(0, false)
		}
		for _, c := range w.running() {
			c.revoke()
			if turn == 0 || c.isBusy() {
				c.exchange()
			}
		}
	}
}

// slowRound lets all clients exchange requests, but none of them gives up partitions, and no background work ends.
func (w *world) slowRound() {
	for range 4 {
		for _, c := range w.running() {
			if !c.isClassic || c.owned.within(c.assigned) || c.inFlight != nil {
				c.exchange()
			}
		}
	}
}

func (c *client) isBusy() bool {
	if c.isClassic {
		return c.mustJoin || c.sync != nil
	}
	return c.sendOwned
}

func (w *world) converge(rounds int) {
	var why string
	for range rounds {
		w.round()
		if why = w.unsettled(); why == "" {
			return
		}
	}
	w.t.Fatalf("after %d heartbeats, %s", rounds, why)
}
