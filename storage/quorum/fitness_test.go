package quorum

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// withFitness saves heartbeats, because these tests take much fake time.
func withFitness(t *testing.T, test func(c *cluster, l, a, b *node)) {
	simulate(t, 3, func(o *Options) { o.FetchTimeout, o.StallTimeout = 600*time.Millisecond, 3*time.Second }, func(c *cluster) {
		l, a, b := c.roles()
		test(c, l, a, b)
	})
}

func missing(brokers ...int32) Reach {
	return Reach{HasBroker: true, Missed: append([]int32{}, brokers...)}
}

func (c *cluster) writeFor(d time.Duration) {
	for began := time.Now(); time.Since(began) < d; time.Sleep(time.Second) {
		c.write("a")
	}
}

func TestReachDecidesTheLeader(t *testing.T) {
	all, none, older, stopping := missing(), Reach{}, Reach{HasBroker: true}, Reach{HasBroker: true, IsStopping: true}
	found, lost, unverified := Reach{HasBroker: true, IsFound: true}, Reach{HasBroker: true, IsLost: true}, Reach{HasBroker: true, IsUnverified: true}
	type phase struct {
		leader, a, b Reach
		seconds      time.Duration
	}
	for name, tc := range map[string]struct {
		phases   []phase
		movesToB bool
	}{
		"the fittest takes over":        {[]phase{{missing(1, 2), missing(1), all, 25}}, true},
		"each misses another broker":    {[]phase{{missing(1), missing(2), missing(3), 12}}, false},
		"no broker":                     {[]phase{{none, none, older, 3}}, true},
		"older releases may miss it":    {[]phase{{missing(1), older, older, 12}}, false},
		"its broker stops":              {[]phase{{stopping, stopping, all, 1}}, true},
		"clients cannot find it":        {[]phase{{lost, lost, unverified, 3}}, true},
		"clients find nobody":           {[]phase{{lost, lost, lost, 12}}, false},
		"only it is unverified":         {[]phase{{unverified, lost, found, 12}}, true},
		"an older release may be found": {[]phase{{lost, lost, older, 3}}, true},
		"another node has just started": {[]phase{{lost, lost, older, 1}, {lost, lost, lost, 3}}, false},
		"only its broker is advertised": {[]phase{{stopping, lost, lost, 3}}, false},
		"the defect changes":            {[]phase{{missing(1), none, all, 6}, {none, none, all, 1}, {missing(1), none, all, 4}}, true},
		"the only broker restarts":      {[]phase{{none, all, all, 1}, {none, none, none, 5}, {none, all, all, 4}, {all, all, all, 3}}, false},
		"one of the brokers restarts":   {[]phase{{missing(1), all, all, 7}, {missing(1), missing(1), missing(1), 3}, {missing(1), all, all, 4}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			withFitness(t, func(c *cluster, l, a, b *node) {
				want, term := l, l.Status().Term
				if tc.movesToB {
					want, term = b, term+1
				}
				for _, p := range append([]phase{{all, all, all, 5}}, tc.phases...) {
					for _, n := range c.nodes {
						n.SetReach(map[int32]Reach{l.node: p.leader, a.node: p.a, b.node: p.b})
					}
					time.Sleep(p.seconds * time.Second)
				}
				if got := c.leader(); got != want || got.Status().Term != term {
					t.Errorf("node %d leads term %d, want node %d and term %d", got.node, got.Status().Term, want.node, term)
				}
			})
		})
	}
}

func TestRetiringLeaderChoosesTheFittest(t *testing.T) {
	withFitness(t, func(c *cluster, l, a, b *node) {
		l.SetReach(map[int32]Reach{l.node: missing(), a.node: missing(1), b.node: missing()})
		b.syncDelay.Store(int64(20 * time.Millisecond))
		must(l.Retire(l.alive))
		c.expectSteadyLeader(b)
	})
}

func TestSlowLeaderHandsOver(t *testing.T) {
	for _, delay := range []time.Duration{300 * time.Millisecond, 2 * time.Second} {
		withFitness(t, func(c *cluster, l, _, _ *node) {
			l.syncDelay.Store(int64(delay))
			c.writeFor(15 * time.Second)
			if c.leader() == l {
				t.Errorf("a node with syncs of %v still leads", delay)
			}
		})
	}
}

func TestEquallySlowNodesKeepTheirLeader(t *testing.T) {
	for _, delay := range []time.Duration{time.Second, 5 * time.Second} {
		withFitness(t, func(c *cluster, l, a, b *node) {
			l.syncDelay.Store(int64(delay * 3 / 2))
			a.syncDelay.Store(int64(delay))
			b.syncDelay.Store(int64(delay))
			c.writeFor(20 * time.Second)
			if c.hasLogged("fitter") {
				t.Errorf("a handover with syncs of %v", delay)
			}
		})
	}
}

func TestIdleLeaderOutlivesSlowSyncs(t *testing.T) {
	withFitness(t, func(c *cluster, l, _, _ *node) {
		l.syncDelay.Store(int64(time.Second))
		c.writeFor(5 * time.Second)
		l.syncDelay.Store(0)
		time.Sleep(maxPatience)
		c.expectSteadyLeader(l)
	})
}

func TestEarlierStallPreventsNoHandover(t *testing.T) {
	withFitness(t, func(c *cluster, l, _, b *node) {
		b.syncDelay.Store(int64(4 * time.Second))
		c.writeFor(time.Second)
		b.syncDelay.Store(0)
		l.SetReach(map[int32]Reach{b.node: missing()})
		c.until("the node with a broker leads", func() bool { return c.findLeader() == b })
	})
}

func TestLeaderHandsOverIfOnlyItsStallContinues(t *testing.T) {
	const sharedStall = 10 * time.Second
	withFitness(t, func(c *cluster, l, a, b *node) {
		l.syncDelay.Store(int64(time.Hour))
		a.syncDelay.Store(int64(sharedStall))
		b.syncDelay.Store(int64(sharedStall))
		go l.registers.Load().swap(0, "a")
		time.Sleep(sharedStall / 2)
		a.syncDelay.Store(0)
		b.syncDelay.Store(0)
		time.Sleep(sharedStall)
		if c.leader() == l {
			t.Error("the stalled node still leads")
		}
	})
}

func TestNodesThatAreSlowAsLeadersDoNotTakeTurns(t *testing.T) {
	withFitness(t, func(c *cluster, first, _, _ *node) {
		before := first.Status().LeaderChanges
		for began := time.Now(); time.Since(began) < 7*maxPatience; {
			l := c.leader()
			l.syncDelay.Store(int64(time.Second))
			c.write("a")
			l.syncDelay.Store(0)
		}
		if n := first.Status().LeaderChanges - before; n != 3 {
			t.Errorf("%d handovers, but each node should give up once", n)
		}
	})
}

// afflictLeaders gives each leader a defect that ends with its term. It returns the nodes that have handed over.
func (c *cluster) afflictLeaders(defect Reach, d time.Duration) (yielded []int32) {
	l := c.leader()
	for began := time.Now(); time.Since(began) < d; time.Sleep(time.Second) {
		if next := c.leader(); next != l {
			yielded, l = append(yielded, l.node), next
		}
		reach := map[int32]Reach{0: missing(), 1: missing(), 2: missing()}
		reach[l.node] = defect
		l.SetReach(reach)
	}
	for _, n := range c.nodes {
		n.SetReach(nil)
	}
	return yielded
}

func TestLeadershipDoesNotCircle(t *testing.T) {
	lost, stopping := Reach{HasBroker: true, IsLost: true}, Reach{HasBroker: true, IsStopping: true}
	type phase struct {
		leader    Reach
		lasts     time.Duration
		handovers int
	}
	const round = 20 * time.Second
	for name, phases := range map[string][]phase{
		"the pause grows":             {{lost, firstPause + round, 1}, {lost, firstPause + round, 0}},
		"another defect has no pause": {{Reach{}, round, 3}},
		"each defect has its count":   {{Reach{}, round, 3}, {lost, calmTime + round, 0}, {Reach{}, round, 3}},
		"calm ends the pause":         {{missing(), calmTime + round, 0}, {lost, round, 3}},
		"a broker that stops":         {{missing(), calmTime + round, 0}, {stopping, round, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			withFitness(t, func(c *cluster, _, _, _ *node) {
				if got := c.afflictLeaders(lost, round); !slices.Equal(slices.Sorted(slices.Values(got)), []int32{0, 1, 2}) {
					t.Fatalf("the nodes %v have handed over, but each should do so once", got)
				}
				for i, p := range phases {
					if got := c.afflictLeaders(p.leader, p.lasts); len(got) != p.handovers {
						t.Fatalf("phase %d: the nodes %v have handed over, want %d", i, got, p.handovers)
					}
				}
			})
		})
	}
}

func TestHangingWriteEndsThePause(t *testing.T) {
	withFitness(t, func(c *cluster, l, _, _ *node) {
		l.mu.Lock()
		for range 9 {
			l.extendStreak(stalledDisk)
		}
		l.mu.Unlock()
		l.syncDelay.Store(int64(time.Hour))
		go l.registers.Load().swap(0, "a")
		time.Sleep(calmTime + maxPatience)
		if c.leader() == l {
			t.Error("the stalled node still leads")
		}
	})
}

func TestPreferencesHaveNoCircle(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	rarely := func() bool { return rng.IntN(4) == 0 }
	random := func() fitness {
		f := fitness{isFull: rarely(), hasWrongClock: rarely(), writeTime: time.Millisecond << rng.IntN(16)}
		f.Reach = Reach{HasBroker: !rarely(), IsStopping: rarely(), Missed: make([]int32, rng.IntN(3))}
		f.IsLost = rarely()
		f.IsUnverified = !f.IsLost && rarely()
		f.IsFound = !f.IsLost && !f.IsUnverified
		f.isStalled = f.writeTime > 3*time.Second
		return f
	}
	for range 100_000 {
		a, b, c := random(), random(), random()
		returns := b.defectBeside(a) != nil || (b.defectBeside(c) != nil && c.defectBeside(a) != nil)
		if a.defectBeside(b) != nil && returns {
			t.Fatalf("these nodes take turns:\n%+v\n%+v\n%+v", a, b, c)
		}
	}
}
