package quorum

import (
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/raftlog"
)

// startStandalone starts a node as the only voter of an empty quorum.
func (c *cluster) startStandalone(n *node) *node {
	c.kill(n)
	n.options.Self.Directory[1]++
	n.disk, n.options.Voters = vfs.NewCrashableMem(), []Member{n.options.Self}
	n.options.Lead = func(storage.Term, *raftlog.Term) (func(), error) { return func() {}, nil }
	return c.start(n)
}

func (c *cluster) expectYields(n *node) {
	c.t.Helper()
	c.until("the node stops", func() bool { return n.fatal.Load() != nil })
	if _, ok := errors.AsType[*SecondQuorumError](*n.fatal.Load()); ok {
		n.fatal.Store(nil)
	}
	c.kill(n)
}

func TestSecondQuorumNeverLeads(t *testing.T) {
	for _, voters := range []int{1, 3} {
		simulate(t, voters, nil, func(c *cluster) {
			c.write("a")
			n := c.startStandalone(c.newNode())
			c.expectYields(n)
			if n.Status().Elections > 0 {
				t.Error("the empty node has elected itself")
			}
			c.expect("a")
		})
	}
}

func TestSecondQuorumStartsFirst(t *testing.T) {
	for name, tc := range map[string]struct{ voters, second int }{"lost disk": {3, 0}, "additional node": {3, 3}, "sole voter": {1, 1}} {
		t.Run(name, func(t *testing.T) {
			simulate(t, tc.voters, nil, func(c *cluster) {
				c.write("a")
				if tc.second == tc.voters {
					c.newNode()
				}
				for _, n := range c.nodes {
					c.kill(n)
				}
				n := c.startStandalone(c.nodes[tc.second])
				c.until("the empty node leads", func() bool { return n.Status().CaughtUp })
				c.startAll()
				c.expectYields(n)
				c.expect("a")
			})
		})
	}
}

func TestWhichQuorumYields(t *testing.T) {
	for name, tc := range map[string]struct {
		voters int
		last   uint64
		other  hello
		yields bool
	}{
		"older and larger":           {1, 900, hello{Origin: "1/a", Voters: 3, Last: 50}, true},
		"older release":              {1, 900, hello{Origin: "A", Floors: map[uint64]uint64{1: 5, 2: 5}}, true},
		"empty with a slow clock":    {1, 50, hello{Origin: "1/a", Voters: 1, Last: 5}, false},
		"empty of an older release":  {1, 50, hello{Origin: "A", Floors: map[uint64]uint64{1: 5}}, false},
		"younger, but has grown":     {1, 50, hello{Origin: "3/a", Voters: 3, Last: 900}, false},
		"leftover of an old quorum":  {3, 50, hello{Origin: "1/a", Voters: 3, Last: 900}, false},
		"only the other has served":  {1, 1, hello{Origin: "3/a", Voters: 1, Last: 5}, true},
		"both new, the other older":  {1, 1, hello{Origin: "1/a", Voters: 1, Last: 1}, true},
		"both new, the other second": {1, 1, hello{Origin: "3/a", Voters: 1, Last: 1}, false},
	} {
		r := &Replica{log: entryLog{last: tc.last}, members: membership{roster: roster{Origin: "2/b", Members: map[uint64]Member{}}}}
		for id := range uint64(tc.voters) {
			r.members.Voters, r.members.Members[id] = append(r.members.Voters, id), member(int32(id), 0)
		}
		if r.yieldsTo(&tc.other) != tc.yields {
			t.Errorf("%s: yields is not %v", name, tc.yields)
		}
	}
}

func TestNewDisksWaitForSurvivor(t *testing.T) {
	for name, tc := range map[string]struct {
		static  bool
		joining int
		absence time.Duration
	}{
		"both join": {true, 2, time.Minute}, "one joins": {true, 1, time.Minute},
		"static founders": {true, 0, 0}, "the same list": {false, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 3, func(o *Options) { o.Static = tc.static }, func(c *cluster) {
				c.write("a")
				l, a, b := c.roles()
				for _, n := range c.nodes {
					c.kill(n)
				}
				for i, n := range []*node{a, b} {
					n.options.Joins = i < tc.joining
					c.restore(n, vfs.NewCrashableMem())
				}
				time.Sleep(tc.absence)
				c.expectNoLeader()
				c.start(l)
				c.expect("a")
			})
		})
	}
}

// TestNewFoundersMeetSurvivor formats two new disks with a list that has new directory ids.
func TestNewFoundersMeetSurvivor(t *testing.T) {
	simulate(t, 3, nil, func(c *cluster) {
		for _, n := range c.nodes[1:] {
			n.options.Self, n.options.Voters = member(n.node, 1), []Member{member(0, 1), member(1, 1), member(2, 1)}
			c.restore(n, vfs.NewCrashableMem())
		}
		time.Sleep(foundersTimeout)
		c.expectNoLeader()
	})
}

func TestEmptyVotersBegin(t *testing.T) {
	simulate(t, 3, func(o *Options) { o.Static, o.Joins = true, true }, func(c *cluster) { c.write("all are empty") })
	simulate(t, 0, nil, func(c *cluster) {
		for range 2 {
			c.newNode().options.Voters = []Member{member(0, 0), member(1, 0), member(2, 0)}
		}
		c.startAll()
		c.write("a majority of the founders")
	})
}

func TestNewBootstrapAddressesAreUsed(t *testing.T) {
	r := &Replica{o: Options{Self: member(0, 0)}, bootstrap: []string{"old:1"}}
	r.SetBootstrap([]string{"new:1"})
	for _, got := range [][]string{r.searchAddresses(), r.registrationAddresses()} {
		if len(got) != 1 || got[0] != "new:1" {
			t.Error(got)
		}
	}
}
