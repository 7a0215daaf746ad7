//go:build kafka && full

package compat

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestMixedQuorum upgrades a quorum from the latest release, one node at a time, while clients commit offsets.
// Each node leads at each stage. A transaction stays open across each change, and writes through both followers, so the builds call each other.
// Its offsets go back, so the leader writes history records. The other build must keep these.
func TestMixedQuorum(t *testing.T) {
	release := rig.BuildRelease(t, rig.LatestRelease)
	b := rig.Kafka(t)
	topic := b.NewTopic()
	c := rig.NewQuorum(b, rig.Settings{"transaction.offset.commit.legacy": "allow"})
	for _, n := range c.Nodes {
		n.Executable = release
	}
	c.Form()
	stopLoad := commitInBackground(t, c, topic)
	defer stopLoad()

	producers := []*rig.Producer{c.NewProducer(topic+"-v1", rig.V1), c.NewProducer(topic+"-v2", rig.V2)}
	var written []string
	next := func() string {
		written = append(written, strconv.Itoa(len(written)))
		return written[len(written)-1]
	}
	rewinds := -1 // the first commit is not a rewind
	inTransactions := func(change func()) {
		rewinds++
		offset := int64(1000 - len(written))
		for i, p := range producers {
			p.Write(topic, next())
			p.SendOffset(topic+"-txn-"+strconv.Itoa(i), topic, offset)
		}
		change()
		for _, follower := range c.Others(c.Leader()) { // only version 2 can write without a request to the leader
			value := next()
			c.Do("a write through a follower", func(*rig.Node) error { return producers[1].WriteOnce(follower.Address, topic, value) })
		}
		for i, p := range producers {
			p.Commit()
			if got := c.Offset(topic+"-txn-"+strconv.Itoa(i), topic); got != offset {
				t.Fatalf("a transaction committed offset %d, but the group has %d", offset, got)
			}
		}
	}
	for _, upgraded := range c.Nodes {
		inTransactions(func() {
			upgraded.Stop()
			upgraded.Executable = ""
			c.Start()
		})
		for _, n := range c.Nodes {
			inTransactions(func() { c.TransferTo(n) })
			expectRewinds(c, upgraded, topic, rewinds)
			c.Do("a status without unknown parts", func(*rig.Node) error {
				out, err := upgraded.Admin("status", "-o", "wide")
				if err == nil && strings.Contains(out, "Unknown (") {
					return errors.New(out)
				}
				return err
			})
		}
	}
	if got := b.Committed(topic); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(written))) {
		t.Errorf("committed records: %v, want %v", got, written)
	}
	expectRewinds(c, c.Leader(), topic, 2*len(c.Nodes))
}

// expectRewinds asks a node for the history of the first producer's group. It must have at least this many rewinds.
func expectRewinds(c *rig.Cluster, n *rig.Node, topic string, want int) {
	c.Do("the rewinds in the history", func(*rig.Node) error {
		out, err := n.Admin("offsets", "history", topic+"-txn-0")
		if err == nil && strings.Count(out, "rewind") < want {
			return fmt.Errorf("the history has fewer than %d rewinds:\n%s", want, out)
		}
		return err
	})
}

// commitInBackground runs a client for each of four groups. Before each commit, a client checks that its last
// acknowledged offset is not lost.
func commitInBackground(t *testing.T, c *rig.Cluster, topic string) (stop func()) {
	done := make(chan struct{})
	var running sync.WaitGroup
	for _, group := range []string{topic + "-a", topic + "-b", topic + "-c", topic + "-d"} {
		c.Commit(group, topic, 0)
		running.Go(func() {
			var acknowledged int64
			pace := time.Tick(10 * time.Millisecond) // each request takes a local port
			for node := 0; ; {
				select {
				case <-done:
					t.Logf("group %s: %d commits", group, acknowledged)
					if acknowledged == 0 {
						t.Errorf("group %s never committed", group)
					}
					return
				case <-pace:
				}
				n := c.Nodes[node%len(c.Nodes)]
				got, err := n.Offset(group, topic)
				if err == nil && got != acknowledged && got != acknowledged+1 {
					t.Errorf("group %s has offset %d at %s, but %d was acknowledged", group, got, n, acknowledged)
					return
				}
				if err == nil && n.Commit(group, topic, acknowledged+1) == nil {
					acknowledged++
				} else {
					node++
				}
			}
		})
	}
	return func() {
		close(done)
		running.Wait()
	}
}
