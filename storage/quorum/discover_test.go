package quorum

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func autoJoin(o *Options) { o.AutoJoin = true }

// discover gives node 0 a new disk, and runs Discover for a minute at most. It returns the last reason for waiting.
func (c *cluster) discover() (waitsFor string) {
	n := c.nodes[0]
	c.kill(n)
	n.disk = vfs.NewCrashableMem()
	n.options.Self.Directory[1]++
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	o := n.options
	o.Dial = func(dial context.Context, address string) (net.Conn, error) {
		return c.dial(dial, &process{alive: ctx}, address)
	}
	voters, err := Discover(ctx, o, func(reason error) { waitsFor = reason.Error() })
	n.options.Voters = voters
	if err == nil {
		return ""
	}
	return waitsFor
}

// startEmpty starts the nodes 1 and 2 without voters, and creates node 0.
func (c *cluster) startEmpty() {
	c.newNode()
	c.start(c.newNode())
	c.start(c.newNode())
}

func (c *cluster) expectDiscovered(voters int) {
	c.t.Helper()
	if reason := c.discover(); reason != "" || len(c.nodes[0].options.Voters) != voters {
		c.t.Fatalf("the first voters are %v, want %d; waiting for: %s", c.nodes[0].options.Voters, voters, reason)
	}
}

func (c *cluster) expectWaitsFor(text string) {
	c.t.Helper()
	if reason := c.discover(); !strings.Contains(reason, text) {
		c.t.Fatalf("waiting for %q, want %q", reason, text)
	}
}

// awaitAllVote waits until the present disks of all nodes are voters.
func (c *cluster) awaitAllVote() {
	c.t.Helper()
	c.until("all nodes vote", func() bool {
		for _, n := range c.nodes {
			if s := n.Status(); !s.CaughtUp || s.AwaitsVote {
				return false
			}
		}
		return true
	})
}

func TestDiscoveredQuorumBeginsWithAllVoters(t *testing.T) {
	simulate(t, 0, autoJoin, func(c *cluster) {
		c.startEmpty()
		c.expectDiscovered(3)
		c.start(c.nodes[0])
		c.write("a")
		c.expectDiscovered(0)
		c.expect("a")
		c.start(c.nodes[0])
		c.awaitAllVote()
	})
}

// Any disk can be lost at any time of the first start.
func TestDiskIsLostWhileQuorumBegins(t *testing.T) {
	for victim := range 3 {
		for steps := 0; ; steps++ {
			hasBegun := false
			simulate(t, 0, autoJoin, func(c *cluster) {
				c.startEmpty()
				c.expectDiscovered(3)
				time.Sleep(time.Second)
				first := c.start(c.nodes[0])
				c.until("an election begins", func() bool { return first.Status().Elections > 0 })
				time.Sleep(time.Duration(steps*steps) * c.latency)
				hasBegun = c.findLeader() != nil
				if victim > 0 {
					c.replaceDisk(c.nodes[victim])
				} else if reason := c.discover(); reason != "" {
					t.Fatal(reason)
				}
				c.startAll()
				c.write("a")
				c.awaitAllVote()
			})
			if hasBegun || t.Failed() {
				break
			}
		}
	}
}

func TestDiscoverWaitsForNodesThatMayHaveData(t *testing.T) {
	simulate(t, 3, autoJoin, func(c *cluster) {
		c.write("a")
		c.settle()
		c.kill(c.nodes[2])
		c.kill(c.nodes[0])
		c.replaceDisk(c.nodes[1])
		c.expectWaitsFor("n2:1: ")

		c.mu.Lock()
		c.listeners["n2:1"] = c.listeners["n1:1"]
		c.mu.Unlock()
		c.expectWaitsFor("n2:1: the node there has the quorum.advertise n1:1")

		c.start(c.nodes[2])
		c.expectDiscovered(0)
	})
}

func TestDiscoverRefusesNodesThatDoNotFit(t *testing.T) {
	for reason, change := range map[string]func(*Options){
		"it has the cluster id other":                func(o *Options) { o.ClusterID = "other" },
		`it has the settings "other"`:                func(o *Options) { o.Settings = "other" },
		"another node also has the quorum.node.id 0": func(o *Options) { o.Self.Node = 0 },
	} {
		simulate(t, 0, autoJoin, func(c *cluster) {
			c.startEmpty()
			change(&c.nodes[2].options)
			c.start(c.nodes[2])
			c.expectWaitsFor("n2:1: " + reason)
		})
	}
}
