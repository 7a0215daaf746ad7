package quorum

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/test/helpers/slow"
	"github.com/kcoord/kcoord/test/helpers/testseed"
)

var schedules = flag.Int("schedules", 0, "the number of schedules in TestRandomSchedules")

// TestRandomSchedules injects random faults under load. The seed fixes the faults, but not the order of the goroutines,
// so repeat a failed seed with RAPID_SEED, -schedules 1 and -count.
func TestRandomSchedules(t *testing.T) {
	count := slow.Pick(2, 30)
	switch {
	case *schedules > 0:
		count = *schedules
	case testing.Short():
		count = 1
	}
	first := testseed.Of(t)
	for i := range uint64(count) {
		seed := first + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			tune := func(o *Options) {
				o.Static = seed%5 == 4
				o.FetchTimeout = pick[time.Duration](rng, 200, 300, 300, 1500) * time.Millisecond
				o.RetainBytes = pick[int64](rng, 500, 5000, 1<<20)
				o.StallTimeout, o.ObserverTimeout = time.Second, 3*time.Second
			}
			simulate(t, pick(rng, 1, 2, 3, 3, 3, 5), tune, func(c *cluster) { runSchedule(c, rng) })
		})
	}
}

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

func runSchedule(c *cluster, rng *rand.Rand) {
	for len(c.nodes) < 4 {
		c.start(c.newNode())
	}
	check := c.startClients(15 * time.Millisecond)
	for range 25 {
		injectFault(c, rng)
		time.Sleep(time.Duration(rng.Int64N(pick[int64](rng, 1e7, 2e8, 15e8))))
	}
	c.repair()
	time.Sleep(3 * time.Second) // pending requests end
	check()
	if c.hasLogged("has lost log entries") && !c.hasLogged("wiping") {
		c.t.Error("a node has lost entries that it had acknowledged")
	}
}

func (c *cluster) repair() {
	c.heal()
	for _, n := range c.nodes {
		if n.crashIn.Swap(0) > 0 {
			c.kill(n)
		}
		n.syncDelay.Store(0)
	}
	time.Sleep(time.Millisecond) // a crash that has begun completes
	c.startAll()
}

func injectFault(c *cluster, rng *rand.Rand) {
	n, other := pick(rng, c.nodes...), pick(rng, c.nodes...).options.Self
	leader, hitsLeader := n.process, rng.IntN(2) == 0
	if l := c.findLeader(); l != nil {
		leader = l.process
		if hitsLeader {
			n = l
		}
	}
	fault := pick(rng, "kill", "restart", "shut down", "crash at a write", "crash at a write", "power failure", "isolate", "pause", "cut",
		"slow disk", "add", "add", "add", "remove", "transfer", "repair", "repair", "repair", "repair", "empty disk")
	fmt.Fprintf(c, "fault: %s, nodes %d and %d\n", fault, n.node, other.Node)
	switch self := n.options.Self; fault {
	case "kill":
		c.kill(n)
	case "restart":
		c.start(n)
	case "shut down":
		must(n.Close())
		c.kill(n)
	case "crash at a write":
		n.crashIn.Store(1 + rng.Int64N(pick[int64](rng, 5, 100)))
	case "power failure":
		for _, n := range c.nodes {
			n.crash()
		}
		c.startAll()
	case "isolate":
		c.isolate(n.node)
	case "pause":
		pause(c, n)
	case "cut":
		c.cut(n.node, other.Node)
	case "slow disk":
		n.syncDelay.Store(pick[int64](rng, 5e6, 1e8, 2e9))
	case "add":
		go leader.AddVoter(leader.alive, other, true)
	case "remove":
		go leader.RemoveVoter(leader.alive, self.Node, self.Directory)
	case "transfer":
		go leader.Transfer(leader.alive, other.Node)
	case "repair":
		c.repair()
	case "empty disk":
		emptyDisk(c, n)
	}
}

// pause cuts a node off for a second, and keeps it from noticing that. Only the lease then stops stale answers.
func pause(c *cluster, n *node) {
	c.isolate(n.node)
	for range 10 {
		n.mu.Lock()
		if n.leading != nil {
			n.leading.majoritySilentAt = n.now() + n.o.FetchTimeout*3/2
		}
		n.mu.Unlock()
		time.Sleep(100 * time.Millisecond)
	}
	c.heal()
}

// emptyDisk wipes a node of a healthy quorum. The node keeps its raft id.
func emptyDisk(c *cluster, n *node) {
	c.repair()
	time.Sleep(3 * time.Second)
	c.awaitApplied(c.leader().Status().LastIndex)
	if len(n.Status().Voters) >= 3 && len(n.options.Voters) != 1 {
		fmt.Fprintln(c, "wiping the disk")
		c.restore(n, vfs.NewCrashableMem())
		c.awaitApplied(c.leader().Status().LastIndex)
	}
}

// TestCrashAtEveryWrite crashes a node at its first write, then at its second one, and so on. Meanwhile the quorum
// commits records, sends a snapshot, adds a voter and removes its leader.
func TestCrashAtEveryWrite(t *testing.T) {
	stride := slow.Pick[int64](23, 1)
	if testing.Short() {
		stride = 61
	}
	for victim, name := range []string{"leader", "follower", "newcomer"} {
		for write, hasCrashed := int64(1), true; hasCrashed && !t.Failed(); write += stride {
			hasCrashed = false
			t.Run(fmt.Sprint(name, "/", write), func(t *testing.T) {
				simulate(t, 2, nil, func(c *cluster) { hasCrashed = crashAtWrite(c, victim, write) })
			})
		}
	}
}

func crashAtWrite(c *cluster, victim int, write int64) (hasCrashed bool) {
	check := c.startClients(20 * time.Millisecond)
	l, newcomer := c.leader(), c.start(c.newNode())
	n := []*node{l, c.nodes[1-l.node], newcomer}[victim]
	n.crashIn.Store(write)
	time.Sleep(200 * time.Millisecond)
	if l.add(newcomer) == nil {
		l.remove(l)
	}
	hasCrashed = !n.isAlive()
	c.repair()
	check()
	return hasCrashed
}
