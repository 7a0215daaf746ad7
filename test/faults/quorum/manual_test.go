//go:build kafka

package quorum

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

const manualPage = "docs/operate/quorum.md"

// TestManualStartsQuorum also restarts a node, replaces a disk, and adds and removes a fourth node.
func TestManualStartsQuorum(t *testing.T) {
	t.Parallel() // it mostly waits
	m := newManual(t)
	c, fourth := rig.Alone(m.nodes[0]), m.nodes[3]
	c.Nodes = m.nodes[:3]
	for _, n := range c.Nodes {
		m.configure(n, m.quorumSettings(n))
	}
	m.start(m.firstStart, c.Nodes...)
	m.awaitVoters(1, 2, 3)
	c.Commit(group, m.topic, 1000)

	restarted := c.Leader()
	restarted.Stop()
	m.start(m.firstStart, restarted)
	replaced := c.Leader()
	replaced.LoseDisk()
	m.start(m.firstStart, replaced)
	m.awaitVoters(1, 2, 3)
	expectOffset(t, c, m.topic, 1000)

	m.configure(fourth, m.quorumSettings(fourth))
	m.start(m.addition, fourth)
	m.awaitVoters(1, 2, 3, 4)

	c.Admin("quorum", "remove", "4")
	fourth.Stop()
	m.awaitVoters(1, 2, 3)
	expectOffset(t, c, m.topic, 1000)
}

func TestManualGrowsOneKcoord(t *testing.T) {
	t.Parallel() // it mostly waits
	m := newManual(t)
	first := m.nodes[0]
	c := rig.Alone(first)
	m.configure(first, nil)
	c.Start()
	c.Commit(group, m.topic, 1000)
	first.Stop()

	c.Nodes = m.nodes[:3]
	for _, n := range c.Nodes {
		m.configure(n, m.quorumSettings(n))
	}
	m.start(rig.Examples(t, manualPage, "Grow from one kcoord to three", 1)[0], first)
	m.start(m.addition, c.Others(first)...)
	m.awaitVoters(1, 2, 3)
	first.LoseDisk()
	expectOffset(t, c, m.topic, 1000)
}

// manual runs the examples of docs/operate/quorum.md. Each host is a folder and a port on loopback.
type manual struct {
	t     *testing.T
	topic string
	nodes []*rig.Node // gateways for the hosts kc1 to kc4
	ports []string    // of the quorum, by node

	settings, firstStart, addition string // examples
}

func newManual(t *testing.T) *manual {
	b, examples := rig.Dev(t), rig.Examples(t, manualPage, "Start a quorum", 3)
	m := &manual{
		t: t, topic: b.NewTopic(),
		settings: examples[1], firstStart: examples[2], addition: rig.Examples(t, manualPage, "Add and remove nodes", 1)[0],
	}
	certificates := m.createCertificates(examples[0])
	for id := 1; id <= 4; id++ {
		n := rig.NewGateway(b, rig.Settings{"quorum.fetch.timeout.ms": "2000"}) // with the default, a busy machine causes elections
		n.ID, n.Wrapper, n.Flags = id, []string{"env", "--chdir", host(n)}, []string{"--config", "node.yaml"}
		for _, file := range []string{"quorum-ca.pem", fmt.Sprint("kc", id, ".pem")} {
			rig.Check(t, os.Link(filepath.Join(certificates, file), filepath.Join(host(n), file)))
		}
		m.nodes, m.ports = append(m.nodes, n), append(m.ports, freeport.Address())
	}
	return m
}

// createCertificates runs the example for four hosts on loopback, and returns the folder with the files.
func (m *manual) createCertificates(example string) string {
	const path = "examples/production/certificates.sh"
	script, err := os.ReadFile("../../../" + path)
	rig.Check(m.t, err)
	dir, onLoopback := m.t.TempDir(), strings.ReplaceAll(string(script), "DNS:$host", "IP:127.0.0.1")
	rig.Check(m.t, os.WriteFile(filepath.Join(dir, "loopback.sh"), []byte(onLoopback), 0o600))
	rig.Check(m.t, m.run(dir, strings.NewReplacer(path, "sh loopback.sh", "kc3", "kc3 kc4").Replace(example)))
	return dir
}

func host(n *rig.Node) string { return filepath.Dir(n.Data()) }

// quorumSettings adapts the example of the first node.
func (m *manual) quorumSettings(n *rig.Node) rig.Settings {
	own, id := m.ports[n.ID-1], strconv.Itoa(n.ID)
	return rig.SettingsIn(strings.NewReplacer(
		"node.id: 1", "node.id: "+id, "0.0.0.0:9096", own, "advertise: kc1:9096", "advertise: "+own, "kc1.pem", "kc"+id+".pem",
		"kc1:9096", m.ports[0], "kc2:9096", m.ports[1], "kc3:9096", m.ports[2],
	).Replace(m.settings))
}

// configure writes node.yaml with the gateway's settings and more.
func (m *manual) configure(n *rig.Node, more rig.Settings) {
	all := maps.Clone(n.Settings)
	maps.Copy(all, more)
	var text strings.Builder
	for name, value := range all {
		fmt.Fprintf(&text, "%s: %s\n", name, value)
	}
	rig.Check(m.t, os.WriteFile(filepath.Join(host(n), "node.yaml"), []byte(text.String()), 0o600))
}

// start runs an example on several hosts at the same time, and waits until their nodes are ready.
func (m *manual) start(example string, nodes ...*rig.Node) {
	m.t.Helper()
	var starting errgroup.Group
	for _, n := range nodes {
		preparation, serves := strings.CutSuffix(example, "kcoord serve "+strings.Join(n.Flags, " ")+"\n")
		if !serves {
			m.t.Fatalf("this example does not end with the start of kcoord:\n%s", example)
		}
		starting.Go(func() error {
			if err := m.run(host(n), preparation); err != nil {
				return err
			}
			return n.TryStart()
		})
	}
	rig.Check(m.t, starting.Wait())
	for _, n := range nodes {
		n.AwaitReady()
	}
}

func (m *manual) run(dir, script string) error {
	cmd := exec.CommandContext(m.t.Context(), "sh", "-ec", "kcoord() { \"$0\" \"$@\"; }\n"+script, rig.Executable(m.t))
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s%w: %s", script, err, out)
	}
	return nil
}

var voterRow = regexp.MustCompile(`(?m)^(\d) +(leader|voter) `)

func (m *manual) awaitVoters(ids ...int) {
	m.t.Helper()
	rig.Retry(m.t, fmt.Sprint("the voters ", ids), func() error {
		out, err := m.nodes[0].Admin("quorum", "describe")
		var got []string
		for _, row := range voterRow.FindAllStringSubmatch(out, -1) {
			got = append(got, row[1])
		}
		if fmt.Sprint(got) != fmt.Sprint(ids) {
			return cmp.Or(err, fmt.Errorf("the quorum has other voters:\n%s", out))
		}
		return nil
	})
}
