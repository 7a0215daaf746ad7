package quorum

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/raftlog"
)

func patient(o *Options) { o.FetchTimeout = 3 * time.Second }

func TestFailoverTime(t *testing.T) {
	simulate(t, 3, nil, func(c *cluster) {
		var times []time.Duration
		for i := range 21 {
			began := time.Now()
			c.kill(c.leader())
			c.write(fmt.Sprint(i))
			times = append(times, time.Since(began))
			c.startAll()
			time.Sleep(maxPromise)
			c.expect(fmt.Sprint(i))
		}
		slices.Sort(times)
		if times[10] > 500*time.Millisecond {
			t.Errorf("failovers took %v", times)
		}
	})
}

func TestCloseHandsOver(t *testing.T) {
	simulate(t, 3, patient, func(c *cluster) {
		began := time.Now()
		must(c.leader().Close())
		c.write("a")
		if time.Since(began) > 40*time.Millisecond {
			t.Errorf("the handover took %v", time.Since(began))
		}
	})
}

// TestOldTermStaysDeposed checks that a backend stays unusable when its node leads again.
func TestOldTermStaysDeposed(t *testing.T) {
	simulate(t, 3, nil, func(c *cluster) {
		l := c.leader()
		old := l.registers.Load()
		c.isolate(l.node)
		_, err := old.swap(0, "never committed")
		c.expectError(err, storage.ErrDeposed)
		c.write("new")
		c.heal()
		c.settle()
		must(c.leader().Transfer(l.alive, l.node))
		_, err = old.read(1)
		c.expectError(err, storage.ErrDeposed)
		_, err = old.swap(0, "late")
		c.expectError(err, storage.ErrDeposed)
		c.expect("new")
	})
}

// TestLeaseEndsBeforeNextTerm uses a leader with a long timeout. Like a paused one, it does not notice its successor.
func TestLeaseEndsBeforeNextTerm(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		simulate(t, 3, nil, func(c *cluster) {
			l, a, b := c.roles()
			l.options.FetchTimeout = time.Hour
			c.start(l)
			c.settle()
			must(c.leader().Transfer(l.alive, l.node))
			c.settle()
			old := l.registers.Load()
			c.isolate(l.node)
			if restarts { // the followers forget their promises
				a.options.FetchTimeout, b.options.FetchTimeout = 30*time.Millisecond, 30*time.Millisecond
				c.start(a)
				c.start(b)
			}
			c.until("another node leads", func() bool { return a.Status().Role == Leader || b.Status().Role == Leader })
			if old.backend.Current() || l.Status().Role != Leader {
				t.Errorf("the old leader is a %s, and its lease is valid: %v", l.Status().Role, old.backend.Current())
			}
			time.AfterFunc(time.Second, c.heal)
			_, err := old.read(0)
			c.expectError(err, storage.ErrDeposed)
		})
	}
}

func TestCutOffFollowerDoesNotDisturb(t *testing.T) {
	simulate(t, 3, nil, func(c *cluster) {
		l, a, _ := c.roles()
		term := l.Status().Term
		c.cut(l.node, a.node)
		time.Sleep(5 * time.Second)
		c.heal()
		c.settle()
		if a.Status().Term != term {
			t.Error("the term has changed")
		}
	})
}

func TestDeafLeaderResigns(t *testing.T) {
	simulate(t, 3, patient, func(c *cluster) {
		l, a, b := c.roles()
		c.cut(a.node, l.node)
		c.cut(b.node, l.node)
		time.Sleep(4200 * time.Millisecond)
		if l.Status().Role != Leader {
			t.Error("the leader has resigned earlier than Kafka's")
		}
		c.write("a")
	})
}

func TestStalledLeaderHandsOver(t *testing.T) {
	simulate(t, 3, nil, func(c *cluster) {
		c.leader().syncDelay.Store(int64(time.Hour))
		began := time.Now()
		c.write("a")
		if time.Since(began) > 4*time.Second {
			t.Errorf("the write took %v", time.Since(began))
		}
	})
}

func TestElectionWithSlowDisks(t *testing.T) {
	simulate(t, 3, nil, func(c *cluster) {
		for _, n := range c.nodes {
			n.syncDelay.Store(int64(700 * time.Millisecond))
		}
		c.kill(c.leader())
		c.write("a")
	})
}

func TestFailedTransferKeepsProposals(t *testing.T) {
	simulate(t, 3, patient, func(c *cluster) {
		l, a, _ := c.roles()
		c.expectError(l.Transfer(l.alive, 9), ErrVoterNotFound)
		c.expectError(a.Transfer(l.alive, a.node), ErrNotLeader)
		c.kill(a)
		result := make(chan error)
		go func() { result <- l.Transfer(l.alive, a.node) }()
		time.Sleep(time.Second)
		get(l.registers.Load().swap(0, "held"))
		c.expectError(<-result, ErrTimedOut)
		c.expect("held")
	})
}

func TestLeaderThatCannotServeResigns(t *testing.T) {
	simulate(t, 3, nil, func(c *cluster) {
		l, a, _ := c.roles()
		a.options.Lead = func(storage.Term, *raftlog.Term) (func(), error) { return nil, errors.New("broken") }
		c.start(a)
		c.settle()
		l.Transfer(l.alive, a.node)
		c.awaitLog("broken")
		c.write("a")
	})
}

func TestMessagesPerEntry(t *testing.T) {
	simulate(t, 3, patient, func(c *cluster) {
		before := c.countWrites()
		for range 100 {
			c.write("a")
			time.Sleep(5 * time.Millisecond)
		}
		if n := c.countWrites() - before; n > 520 {
			t.Errorf("100 entries and their heartbeats took %d messages", n)
		}
	})
}
