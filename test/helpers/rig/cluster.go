package rig

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

// Cluster is a single kcoord or a quorum.
type Cluster struct {
	Nodes []*Node // their ids begin at 1
	t     T
}

// Alone returns the cluster of a single kcoord.
func Alone(n *Node) *Cluster { return &Cluster{Nodes: []*Node{n}, t: n.t} }

// WithoutKcoord returns a cluster whose clients connect to the broker itself. Its node is no process.
func WithoutKcoord(b *Broker) *Cluster { return Alone(&Node{Address: b.Direct, t: b.t}) }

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
		n.Settings = Merge(settings, n.Settings)
	}
	return &Cluster{Nodes: nodes, t: nodes[0].t}
}

// ClusterOf is Alone for one node, and QuorumOf for more.
func ClusterOf(nodes ...*Node) *Cluster {
	if len(nodes) == 1 {
		return Alone(nodes[0])
	}
	return QuorumOf(nodes...)
}

// NewQuorum returns three gateways that are neither formatted nor started. The settings may be nil.
func NewQuorum(b *Broker, settings Settings) *Cluster {
	return QuorumOf(NewGateway(b, settings), NewGateway(b, settings), NewGateway(b, settings))
}

// StartQuorum starts a quorum of three gateways.
func StartQuorum(b *Broker, settings Settings) *Cluster {
	b.t.Helper()
	c := NewQuorum(b, settings)
	c.Form()
	return c
}

// Form formats and starts the nodes. It grows the quorum from one voter, as docs/operate/quorum.md describes.
func (c *Cluster) Form() {
	c.t.Helper()
	c.Nodes[0].Format("--standalone")
	c.Nodes[0].Start()
	for _, n := range c.Nodes[1:] {
		n.Format("--no-initial-controllers")
		n.Start()
	}
	for _, n := range c.Nodes[1:] {
		c.changeVoter("add", n)
	}
	c.AwaitReplication()
}

// StartStatic is like Form, but lists the voters in quorum.voters. It waits until all nodes are ready.
func StartStatic(nodes []*Node) {
	var voters []string
	for _, n := range nodes {
		voters = append(voters, fmt.Sprint(n.ID, "@", n.QuorumPort()))
	}
	for _, n := range nodes {
		delete(n.Settings, "quorum.bootstrap.servers")
		n.Settings["quorum.voters"] = strings.Join(voters, ",")
		n.Format()
	}
	(&Cluster{Nodes: nodes, t: nodes[0].t}).Start()
}

// Add formats and starts a node with an empty folder, and makes it a voter.
func (c *Cluster) Add(n *Node) {
	c.t.Helper()
	n.Format("--no-initial-controllers")
	n.Start()
	c.Nodes = append(c.Others(n), n)
	c.changeVoter("add", n)
}

// Remove removes a node from the voters and from Nodes. It does not stop the node.
func (c *Cluster) Remove(n *Node) {
	c.t.Helper()
	c.changeVoter("remove", n)
	c.Nodes = c.Others(n)
}

// changeVoter repeats `kcoord quorum add` or `remove` until the leader reports the change. A command that fails during
// an election can still take effect.
func (c *Cluster) changeVoter(verb string, n *Node) {
	c.t.Helper()
	Retry(c.t, "quorum "+verb+" of "+n.String(), func() error {
		_, err := c.Others(n)[0].Admin("quorum", verb, strconv.Itoa(n.ID))
		if _, isVoter := c.Voters()[n.ID]; isVoter == (verb == "add") {
			return nil
		}
		return cmp.Or(err, errors.New("the voters did not change"))
	})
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

func (c *Cluster) describe() (state QuorumState) {
	c.t.Helper()
	c.Do("DescribeQuorum", func(leader *Node) (err error) {
		state, err = leader.describeQuorum()
		return err
	})
	return state
}

func (n *Node) describeQuorum() (state QuorumState, err error) {
	if n.QuorumTLS == nil {
		return n.QuorumPort().DescribeQuorum()
	}
	secured, err := tls.DialWithDialer(&net.Dialer{Timeout: patience}, "tcp", string(n.QuorumPort()), n.QuorumTLS)
	if err != nil {
		return state, err
	}
	defer func() { _ = secured.Close() }()
	return describeQuorum(rawclient.New(secured))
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

// coordinatorOf returns the node that serves a group. That is the leader, except beside coordinator brokers.
func (c *Cluster) coordinatorOf(leader *Node, group string) *Node {
	if !leader.mayRelay {
		return leader
	}
	resp, _ := Ask[*kmsg.FindCoordinatorResponse](leader.Address, &kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: group})
	named := net.JoinHostPort(resp.Host, fmt.Sprint(resp.Port))
	for _, n := range c.Nodes {
		if string(n.Address) == named || strings.HasSuffix(n.Settings["advertised.listeners"], "://"+named) {
			return n
		}
	}
	return leader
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
	c.Do("OffsetCommit", func(leader *Node) error { return c.coordinatorOf(leader, group).Commit(group, topic, offset) })
}

// Offset returns a committed offset, or -1. It waits while a transaction has a pending offset.
func (c *Cluster) Offset(group, topic string) (offset int64) {
	c.t.Helper()
	c.Do("OffsetFetch", func(leader *Node) (err error) {
		offset, err = c.coordinatorOf(leader, group).Offset(group, topic)
		return err
	})
	return offset
}

// AwaitOffsets waits until a group has committed an offset for the first partitions of a topic. It waits as long as the
// offsets change, because a busy machine can leave the consumers far behind.
func (c *Cluster) AwaitOffsets(group, topic string, partitions int, want int64) {
	c.t.Helper()
	fetch := func() (offsets []int64) {
		c.Do("OffsetFetch", func(leader *Node) error {
			resp, err := Ask[*kmsg.OffsetFetchResponse](c.coordinatorOf(leader, group).Address, rawclient.FetchRequest(group, topic, 0, partitions))
			if err == nil {
				offsets, err = rawclient.FetchedOffsets(resp)
			}
			return err
		})
		return offsets
	}
	for offsets := fetch(); slices.Min(offsets) != want || slices.Max(offsets) != want; {
		before := offsets
		Await(c.t, fmt.Sprintf("group %s to advance from %v to offset %d", group, before, want), func() bool {
			offsets = fetch()
			return !slices.Equal(offsets, before)
		})
	}
}

// Member is the only member of its group.
type Member struct {
	Group, ID  string
	Generation int32
}

// Join creates a group whose name begins with the prefix. The member needs no heartbeats for three minutes.
func (c *Cluster) Join(prefix string) (m Member) {
	c.t.Helper()
	attempts := 0
	c.Do("a member to join", func(leader *Node) error {
		attempts++ // a failed attempt can leave a member behind, so each one uses a new group
		m = Member{Group: fmt.Sprint(prefix, "-", attempts)}
		return m.join(c.coordinatorOf(leader, m.Group).Address)
	})
	return m
}

func (m *Member) join(a Address) error {
	joined, err := Ask[*kmsg.JoinGroupResponse](a, rawclient.JoinRequest(m.Group, m.ID, 3*time.Minute))
	m.ID, m.Generation = joined.MemberID, joined.Generation
	if err = cmp.Or(err, kerr.ErrorForCode(joined.ErrorCode)); errors.Is(err, kerr.MemberIDRequired) {
		return m.join(a)
	} else if err != nil {
		return err
	}
	synced, err := Ask[*kmsg.SyncGroupResponse](a, rawclient.SyncRequest(m.Group, m.ID, m.Generation, joined.Members))
	return cmp.Or(err, kerr.ErrorForCode(synced.ErrorCode))
}
