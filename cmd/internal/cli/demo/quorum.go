package demo

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
)

// The offsets that the demo's part "quorum" commits.
const (
	offsetBeforeKill = 100
	offsetAfterKill  = 200
)

type quorumPart struct {
	*demo
	broker, clusterID string

	nodes               []*node // the nodes that are running
	killed, replacement *node
}

// node is a process of the quorum.
type node struct {
	*server
	id          int32
	folder      string
	directoryID string
}

func (n *node) isIn(members []*adminpb.QuorumMember) bool {
	return slices.ContainsFunc(members, func(m *adminpb.QuorumMember) bool {
		return m.GetNodeId() == n.id && m.GetDirectoryId() == n.directoryID
	})
}

func quorumSteps(d *demo) []step {
	p := &quorumPart{demo: d, clusterID: datafolder.FormatUUID(datafolder.RandomUUID())}
	return []step{
		{"Start three nodes (kcoord serve) in front of a small broker", p.start},
		{"Commit an offset, and kill the leader with SIGKILL", p.killLeader},
		{"The killed node loses its disk, and starts with an empty one", p.replaceDisk},
		{"Replace the voter by its directory id, with RemoveVoter and AddVoter", p.replaceVoter},
		{"Make the new voter the leader", p.transfer},
	}
}

func (p *quorumPart) start(ctx context.Context) (err error) {
	if p.broker, err = p.startBroker(); err != nil {
		return err
	}
	for id := int32(1); id <= 3; id++ {
		if _, err := p.startNode(ctx, id); err != nil {
			return err
		}
	}
	for _, n := range p.nodes {
		if err := p.addVoter(ctx, n); err != nil {
			return err
		}
		p.detail("Node %d is a voter, with the directory id %s.", n.id, n.directoryID)
	}
	return nil
}

func (p *quorumPart) killLeader(ctx context.Context) error {
	if err := p.client().commit(ctx, noMember, offsetBeforeKill); err != nil {
		return err
	}
	before, err := p.describe(ctx)
	if err != nil {
		return err
	}
	i := p.indexOf(before.GetLeaderId())
	p.killed = p.nodes[i]
	p.killed.kill()
	p.nodes = slices.Delete(p.nodes, i, i+1)
	after, err := p.describe(ctx)
	if err != nil {
		return err
	}
	p.detail("Node %d led in term %d. Now node %d leads, in term %d.",
		before.GetLeaderId(), before.GetLeaderEpoch(), after.GetLeaderId(), after.GetLeaderEpoch())
	if err := p.client().expectOffset(ctx, offsetBeforeKill); err != nil {
		return err
	}
	if err := p.client().commit(ctx, noMember, offsetAfterKill); err != nil {
		return err
	}
	p.detail("The quorum still has offset %d, and accepts a commit of offset %d.", offsetBeforeKill, offsetAfterKill)
	return nil
}

func (p *quorumPart) replaceDisk(ctx context.Context) (err error) {
	if err := os.RemoveAll(p.killed.folder); err != nil {
		return err
	}
	if p.replacement, err = p.startNode(ctx, p.killed.id); err != nil {
		return err
	}
	return until(ctx, func() error {
		q, err := p.describe(ctx)
		if err != nil {
			return err
		}
		if !p.killed.isIn(q.GetVoters()) || !p.replacement.isIn(q.GetObservers()) {
			return fmt.Errorf("expected the old disk as a voter and the new one as an observer, but got: %v", q)
		}
		p.detail("Node %d has a new directory id, so it is only an observer.", p.replacement.id)
		return nil
	})
}

func (p *quorumPart) replaceVoter(ctx context.Context) error {
	if err := p.removeVoter(ctx, p.killed); err != nil {
		return err
	}
	if err := p.addVoter(ctx, p.replacement); err != nil {
		return err
	}
	p.detail("Voter %d was %s, and is now %s.", p.killed.id, p.killed.directoryID, p.replacement.directoryID)
	return nil
}

func (p *quorumPart) transfer(ctx context.Context) error {
	n, c := p.replacement, p.client()
	for {
		err := until(ctx, func() error {
			_, err := p.api().TransferLeadership(ctx, &adminpb.TransferLeadershipRequest{NodeId: &n.id})
			return err
		})
		if err != nil {
			return err
		}
		if err := c.expectOffset(ctx, offsetAfterKill); err != nil {
			return err
		}
		if c.addresses[0] == n.Kafka { // check that n has answered; otherwise another node has won an election since n was made the leader, so retry
			p.detail("Node %d answers with offset %d, which it got from the other nodes.", n.id, offsetAfterKill)
			return nil
		}
	}
}

// startNode formats a folder, and starts a node on it. The first node is a voter, and the later ones are observers.
func (p *quorumPart) startNode(ctx context.Context, id int32) (*node, error) {
	n := &node{id: id, folder: filepath.Join(p.folder, fmt.Sprint("node-", id))}
	role := "--no-initial-controllers"
	if len(p.nodes) == 0 {
		role = "--standalone"
	}
	_, err := p.command(ctx, "storage", "format", role, "--data", n.folder, "--cluster-id="+p.clusterID, "--set", fmt.Sprint("quorum.node.id=", id))
	if err != nil {
		return nil, err
	}
	membership, err := datafolder.ReadMembership(n.folder)
	if err != nil {
		return nil, err
	}
	n.directoryID = datafolder.FormatUUID(membership.DirectoryID)
	var others []string
	for _, other := range p.nodes {
		others = append(others, other.quorumPort)
	}
	n.server, err = p.startServer(ctx, "serve", "--data", n.folder, "--upstream", p.broker, "--listen", anyPort,
		"--set", "gateway.listen=0="+anyPort,
		"--set", "quorum.listen="+anyPort,
		"--set", "quorum.bootstrap.servers="+strings.Join(others, ","),
		"--set", "quorum.fetch.timeout.ms=1000") // with the default, a busy machine causes many elections
	if err != nil {
		return nil, err
	}
	p.nodes = append(p.nodes, n)
	return n, nil
}

func (p *quorumPart) addVoter(ctx context.Context, n *node) error {
	return p.changeVoter(ctx, n, p.api().AddVoter, true)
}

func (p *quorumPart) removeVoter(ctx context.Context, n *node) error {
	return p.changeVoter(ctx, n, p.api().RemoveVoter, false)
}

type voterCall func(context.Context, *adminpb.VoterRequest, ...grpc.CallOption) (*adminpb.VoterResponse, error)

// changeVoter retries a call that adds or removes a voter, until the leader's list of voters shows the change. Even a call that
// has failed may still take effect.
func (p *quorumPart) changeVoter(ctx context.Context, n *node, call voterCall, shallVote bool) error {
	return until(ctx, func() error {
		q, err := p.describe(ctx)
		if err != nil {
			return err
		}
		if n.isIn(q.GetVoters()) == shallVote {
			return nil
		}
		if _, err := call(ctx, &adminpb.VoterRequest{NodeId: n.id, DirectoryId: n.directoryID}); err != nil {
			return err
		}
		return fmt.Errorf("the leader does not show the change of voter %d", n.id)
	})
}

// describe waits until a running node leads, and returns its view of the quorum.
func (p *quorumPart) describe(ctx context.Context) (q *adminpb.DescribeQuorumResponse, err error) {
	err = until(ctx, func() error {
		q, err = p.api().DescribeQuorum(ctx, &adminpb.DescribeQuorumRequest{})
		if err == nil && p.indexOf(q.GetLeaderId()) < 0 {
			return fmt.Errorf("none of the %d running nodes leads", len(p.nodes))
		}
		return err
	})
	return q, err
}

func (p *quorumPart) indexOf(id int32) int {
	return slices.IndexFunc(p.nodes, func(n *node) bool { return n.id == id })
}

// api returns the admin API of a running node, which forwards calls to the leader.
func (p *quorumPart) api() adminpb.QuorumClient { return adminpb.NewQuorumClient(p.nodes[0].api) }

// client returns a client that tries the running nodes until it finds the leader.
func (p *quorumPart) client() *client {
	c := newClient("demo")
	for _, n := range p.nodes {
		c.addresses = append(c.addresses, n.Kafka)
	}
	return c
}
