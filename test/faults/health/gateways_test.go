//go:build !kafka

package health

import (
	"net"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/lateproxy"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

func siteOf(t *testing.T, b *rig.Broker, c *rig.Cluster) *site {
	return &site{t: t, nodes: c.Nodes, topic: b.NewTopic(), client: []kgo.Opt{kgo.SeedBrokers(c.Seeds()...)}}
}

func TestQuorumOfGateways(t *testing.T) {
	t.Parallel()
	b := rig.Dev(t)
	c := rig.StartQuorum(b, nil)
	s := siteOf(t, b, c)
	s.awaitHealth()
	s.restartNodes()
	s.expectQuiet(c.Nodes[0], func(problem) bool { return false }, func() {
		for range 10 {
			c.Admin("quorum", "transfer")
		}
	})

	followers := c.Others(c.Leader())
	followers[0].Kill()
	s.expect(silent(followers[0], false))
	followers[1].Kill()
	s.expect(fault{kind: "no-leader", text: "The quorum has no leader", inCommand: "cannot reach a leader", stopsClient: true})
	c.Start()
	s.awaitHealth()
}

// TestCopiedAddress gives node 2 the setting advertise of node 1.
func TestCopiedAddress(t *testing.T) {
	t.Parallel()
	b := rig.Dev(t)
	c := rig.NewQuorum(b, nil)
	c.Nodes[1].Settings["advertise"] = string(c.Nodes[0].Address)
	c.Form()
	s := siteOf(t, b, c)
	s.expect(fault{kind: "client-path", text: `Clients cannot reach node 2: it advertises \S+, which leads to node 1\.`})

	out, err := c.Nodes[0].Admin("quorum", "transfer", "2")
	if err == nil || !strings.Contains(out, "clients cannot find node 2") {
		t.Errorf("the transfer was not refused: %s", out)
	}
	c.Nodes[0].Stop()
	rig.Await(t, "node 3 to lead", c.Nodes[2].Leads)
	rig.Retry(t, "a commit", s.commit)
}

var needsAttention = regexp.MustCompile(`(?m)^kcoord_needs_attention\S+ [1-9]`)

// expectUnhealthy asks a node once in each way. kcoord wait must give a reason.
func expectUnhealthy(t *testing.T, n *rig.Node, reason string) {
	t.Helper()
	if out, err := n.Admin("status", "--fail-if-unhealthy"); err == nil {
		t.Errorf("the status is healthy: %s", out)
	}
	if page, err := pageOf(n); err != nil || strings.Contains(page, "Nothing needs attention") {
		t.Errorf("the page shows no fault: %v", err)
	}
	if metrics, err := n.Metrics(); err != nil || !needsAttention.MatchString(metrics) {
		t.Errorf("the metric shows no fault: %v", err)
	}
	if out, err := n.Admin("wait", "--timeout", "10s"); err == nil || !strings.Contains(out, reason) {
		t.Errorf("kcoord wait does not wait for %q: %s", reason, out)
	}
}

func TestRestartWithoutBrokers(t *testing.T) {
	t.Parallel()
	b := rig.Dev(t)
	n, between := rig.NewGateway(b, nil), freeport.Address()
	proxy := lateproxy.StartAt(t, between, n.Settings["upstream"])
	n.Settings["upstream"] = between
	n.Start()
	siteOf(t, b, rig.Alone(n)).awaitHealth()
	proxy.Close()
	n.Stop()
	n.Start()
	rig.Retry(t, "a status", func() error { _, err := statusOf(n); return err })
	expectUnhealthy(t, n, "the broker has not responded yet")
}

// TestClosedPort sends the clients of a gateway through a proxy, which is not there at first.
func TestClosedPort(t *testing.T) {
	t.Parallel()
	b := rig.Dev(t)
	n, outside := rig.NewGateway(b, nil), freeport.Address()
	id, inside, _ := strings.Cut(n.Settings["gateway.listen"], "=")
	n.Settings["gateway.advertise"] = id + "=" + outside
	n.Start()
	s := siteOf(t, b, rig.Alone(n))
	unreachable := outside + `, where kcoord gets no answer \(connect: connection refused\)`
	s.expect(fault{text: "not verified: .*" + unreachable, stopsClient: true})

	proxy := lateproxy.StartAt(t, outside, inside)
	s.awaitHealth()
	proxy.Close()
	s.expect(fault{kind: "client-path", text: "Clients cannot reach .*" + unreachable, stopsClient: true})
	readiness, err := n.Readiness()
	rig.Check(t, err)
	rig.Expect(t, readiness, "^ok, but clients cannot reach")
	rig.Await(t, "the metric", func() bool {
		metrics, _ := n.Metrics()
		return strings.Contains(metrics, "\n"+`kcoord_needs_attention{kind="client-path",severe="true"} `)
	})
	if out, err := n.Admin("status", "--fail-if-unhealthy"); err == nil {
		t.Errorf("the command has not failed: %s", out)
	}

	n.Stop()
	n.Start()
	n.AwaitReady()
	expectUnhealthy(t, n, outside)
	s.expect(fault{kind: "client-path", text: "Clients cannot reach .*" + unreachable, stopsClient: true})
	lateproxy.StartAt(t, outside, inside)
	s.awaitHealth()
}

func TestAllConnectionsAreTaken(t *testing.T) {
	t.Parallel()
	const limit = 20
	b := rig.Dev(t)
	n := rig.NewGateway(b, rig.Settings{"max.connections": "20"})
	n.Start()
	s := siteOf(t, b, rig.Alone(n))
	s.awaitHealth()
	for range 2 * limit { // the spare ones are refused, unless a probe has just left
		nc, err := net.Dial("tcp", string(n.Address))
		rig.Check(t, err)
		defer nc.Close()
	}
	s.expect(fault{kind: "client-path", text: "Clients cannot reach kcoord: ", stopsClient: true})
}
