package rig

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/freeport"
)

// Cluster is a single kcoord or a quorum.
type Cluster struct {
	Nodes []*Node // their ids begin at 1
	t     T
}

// Alone returns the cluster of a single kcoord.
func Alone(n *Node) *Cluster { return &Cluster{Nodes: []*Node{n}, t: n.t} }

// StartAlone starts a single gateway.
func StartAlone(b *Broker) *Cluster {
	b.t.Helper()
	n := NewGateway(b, nil)
	n.Start()
	return Alone(n)
}

// QuorumOf gives nodes their ids, and the settings of a quorum that they lack. It neither formats nor starts them.
func QuorumOf(nodes ...*Node) *Cluster {
	ports := make([]string, len(nodes))
	for i, n := range nodes {
		ports[i] = cmp.Or(n.Settings["quorum.listen"], freeport.Address())
	}
	for i, n := range nodes {
		n.ID = i + 1
		settings := Settings{
			"quorum.node.id": strconv.Itoa(n.ID), "quorum.listen": ports[i], "quorum.bootstrap.servers": strings.Join(ports, ","),
			"quorum.fetch.timeout.ms": "2000", // with the default, a busy machine causes elections
		}
		maps.Copy(settings, n.Settings)
		n.Settings = settings
	}
	return &Cluster{Nodes: nodes, t: nodes[0].t}
}

// NewQuorum returns three gateways that are neither formatted nor started. The settings may be nil.
func NewQuorum(b *Broker, settings Settings) *Cluster {
	return QuorumOf(NewGateway(b, settings), NewGateway(b, settings), NewGateway(b, settings))
}

// NewSidecars is like NewQuorum, with a sidecar for each broker. Call it before the brokers start.
func NewSidecars(brokers Brokers, settings Settings) *Cluster {
	nodes := make([]*Node, len(brokers))
	for i, b := range brokers {
		nodes[i] = NewSidecar(b, settings)
	}
	return QuorumOf(nodes...)
}

// StartQuorum starts a quorum of three gateways.
func StartQuorum(b *Broker, settings Settings) *Cluster {
	b.t.Helper()
	c := NewQuorum(b, settings)
	c.Form()
	return c
}

// Form formats and starts the nodes. It grows the quorum from one voter, as docs/quorum.md describes.
func (c *Cluster) Form() {
	c.t.Helper()
	c.Nodes[0].Format("--standalone")
	c.Nodes[0].Start()
	for _, n := range c.Nodes[1:] {
		n.Format("--no-initial-controllers")
		n.Start()
	}
	for _, n := range c.Nodes[1:] {
		Retry(c.t, n.String()+" to become a voter", func() error {
			_, err := c.Leader().Admin("quorum", "add", strconv.Itoa(n.ID))
			if _, ok := c.Voters()[n.ID]; ok { // a command that fails during an election can still take effect
				return nil
			}
			return cmp.Or(err, errors.New("the voters did not change"))
		})
	}
	c.AwaitReplication()
}

// Leader waits until a node coordinates, and returns it.
func (c *Cluster) Leader() *Node {
	c.t.Helper()
	var i int
	Await(c.t, "a leader", func() bool {
		i = slices.IndexFunc(c.Nodes, (*Node).Leads)
		return i >= 0
	})
	return c.Nodes[i]
}

// Others returns all nodes except one.
func (c *Cluster) Others(n *Node) []*Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(other *Node) bool { return other == n })
}

// Kill kills all nodes.
func (c *Cluster) Kill() {
	for _, n := range c.Nodes {
		n.Kill()
	}
}

// Start starts the nodes that do not run, and waits until all are ready.
func (c *Cluster) Start() {
	c.t.Helper()
	for _, n := range c.Nodes {
		if !n.Runs() {
			n.Start()
		}
	}
	for _, n := range c.Nodes {
		n.AwaitReady()
	}
}

// Voter is the leader's view of a voter.
type Voter = kmsg.DescribeQuorumResponseTopicPartitionReplicaState

// Voters returns the voters by node id.
func (c *Cluster) Voters() map[int]Voter {
	c.t.Helper()
	voters := map[int]Voter{}
	for _, v := range c.describe().CurrentVoters {
		voters[int(v.ReplicaID)] = v
	}
	return voters
}

func (c *Cluster) describe() (state kmsg.DescribeQuorumResponseTopicPartition) {
	c.t.Helper()
	c.Do("DescribeQuorum", func(leader *Node) (err error) {
		state, err = leader.QuorumPort().DescribeQuorum()
		return err
	})
	return state
}

// AwaitReplication waits until all voters have the entries that are committed now.
func (c *Cluster) AwaitReplication() {
	c.t.Helper()
	committed := c.describe().HighWatermark
	Await(c.t, "all voters to catch up", func() bool {
		return !slices.ContainsFunc(c.describe().CurrentVoters, func(v Voter) bool { return v.LogEndOffset < committed })
	})
}

// Do repeats a request to the current leader until it succeeds. It fails the test after an error code that clients do
// not retry.
func (c *Cluster) Do(goal string, request func(leader *Node) error) {
	c.t.Helper()
	retryLikeClient(c.t, goal, func() error { return request(c.Leader()) })
}

// Admin repeats an admin command until it succeeds.
func (c *Cluster) Admin(args ...string) {
	c.t.Helper()
	c.Do("an admin command", func(leader *Node) error {
		_, err := leader.Admin(args...)
		return err
	})
}

// Commit commits an offset for a group without members.
func (c *Cluster) Commit(group, topic string, offset int64) {
	c.t.Helper()
	c.Do("OffsetCommit", func(leader *Node) error { return leader.Commit(group, topic, offset) })
}

// Offset returns a committed offset, or -1. It waits while a transaction has a pending offset.
func (c *Cluster) Offset(group, topic string) (offset int64) {
	c.t.Helper()
	c.Do("OffsetFetch", func(leader *Node) (err error) {
		offset, err = leader.Offset(group, topic)
		return err
	})
	return offset
}
