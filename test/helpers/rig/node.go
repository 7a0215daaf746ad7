package rig

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/internal/launch"
	"github.com/kcoord/kcoord/test/helpers/freeport"
)

// Settings are the settings of kcoord or Kafka, by name.
type Settings map[string]string

// Merge returns the union of settings. The last value of a name wins.
func Merge(layers ...Settings) Settings {
	all := Settings{}
	for _, settings := range layers {
		maps.Copy(all, settings)
	}
	return all
}

// Node is one kcoord. It keeps its addresses and its data folder across restarts.
type Node struct {
	Address    // for Kafka's clients
	ID         int
	Settings   Settings // changes take effect at the next start
	Flags      []string // more arguments for commands with settings, such as --properties
	Env        []string // more variables for a start
	Executable string   // empty for the current build
	ClusterID  string   // for Format

	Wrapper   []string    // a command such as nsenter that executes the node and its admin commands in its own process
	QuorumTLS *tls.Config // for the rig's requests to the quorum port
	Token     string      // for the rig's requests to the HTTP port

	t        T
	verb     string // serve, watch or dev
	process  *launch.Process
	log      transcript
	mayRelay bool // a follower answers like the leader
	logFrom  int  // where the log of the latest process begins
}

// NewDev returns a `kcoord dev` that is not started. The settings may be nil.
func NewDev(t T, settings Settings) *Node { return newNode(t, "dev", settings) }

// NewNode returns a `kcoord serve` that is not started. The settings must name its upstream.
func NewNode(t T, settings Settings) *Node { return newNode(t, "serve", settings) }

// NewWatch returns a `kcoord watch` that is not started. It has no Address for clients.
func NewWatch(b *Broker, settings Settings) *Node {
	var upstream []string
	for _, member := range b.cluster {
		upstream = append(upstream, member.Client.Advertised)
	}
	n := newNode(b.t, "watch", Settings{"upstream": strings.Join(upstream, ",")}, settings)
	delete(n.Settings, "listen")
	n.Address = ""
	return n
}

// NewSidecar returns a sidecar that is not started. It listens on the broker's advertised address. If that is still the
// broker's own, NewSidecar changes it, so the broker must start later.
func NewSidecar(b *Broker, settings Settings) *Node {
	if b.Client.Advertised == b.Client.Address {
		b.Client.Advertised = freeport.Address()
	}
	return newNode(b.t, "serve", Settings{"upstream": b.Client.Address, "listen": b.Client.Advertised}, settings)
}

// NewGateway returns a gateway for all brokers of b's cluster. It is not started.
func NewGateway(b *Broker, settings Settings) *Node {
	var upstream, ports []string
	for _, member := range b.cluster {
		upstream = append(upstream, member.Client.Advertised)
		ports = append(ports, fmt.Sprint(member.ID, "=", freeport.Address()))
	}
	return newNode(b.t, "serve", Settings{"upstream": strings.Join(upstream, ","), "gateway.listen": strings.Join(ports, ",")}, settings)
}

func newNode(t T, verb string, layers ...Settings) *Node {
	n := &Node{ID: 1, ClusterID: "rig", t: t, verb: verb}
	n.Settings = Settings{
		"data": filepath.Join(t.TempDir(), "data"), "listen": freeport.Address(), "admin": freeport.Address(), "http": freeport.Address(),
	}
	maps.Copy(n.Settings, Merge(layers...))
	n.Address = Address(n.Settings["listen"])
	t.Cleanup(func() {
		n.Kill()
		checkNoPanic(t, n.String(), n.log.String())
		if t.Failed() {
			t.Logf("the log of %s:\n%s", n, &n.log)
		}
	})
	return n
}

func (n *Node) String() string { return fmt.Sprint("node ", n.ID) }

// Data returns the data folder.
func (n *Node) Data() string { return n.Settings["data"] }

// QuorumPort returns the address for other nodes and for Kafka's quorum APIs.
func (n *Node) QuorumPort() Address { return Address(n.Settings["quorum.listen"]) }

// WithSettings returns the arguments of a command, followed by the node's flags and settings.
func (n *Node) WithSettings(args ...string) []string {
	args = slices.Concat(args, n.Flags)
	for _, name := range slices.Sorted(maps.Keys(n.Settings)) {
		args = append(args, "--set="+name+"="+n.Settings[name])
	}
	return args
}

// Format runs `kcoord storage format`.
func (n *Node) Format(flags ...string) {
	n.t.Helper()
	_, err := run(n.t, n.Executable, append(n.WithSettings("storage", "format", "--cluster-id="+n.ClusterID), flags...))
	Check(n.t, err)
}

// Admin runs a command that uses the node's admin API.
func (n *Node) Admin(args ...string) (string, error) {
	n.t.Helper()
	file, args := n.wrap(n.withAdmin(args))
	return run(n.t, file, args)
}

// wrap returns the program and the arguments that run a kcoord command inside the Wrapper.
func (n *Node) wrap(args []string) (file string, all []string) {
	file = n.Executable
	if len(n.Wrapper) == 0 {
		return file, args
	}
	if file == "" {
		file = Executable(n.t)
	}
	return n.Wrapper[0], slices.Concat(n.Wrapper[1:], []string{file}, args)
}

func (n *Node) withAdmin(args []string) []string {
	return append(slices.Clip(args), "--admin", n.Settings["admin"])
}

// Start starts the node, and waits until it accepts connections.
func (n *Node) Start() {
	n.t.Helper()
	Check(n.t, n.TryStart())
}

// TryStart is like Start, but returns an error if the node exits.
func (n *Node) TryStart() (err error) {
	n.t.Helper()
	file, args := n.wrap(n.WithSettings(n.verb))
	cmd := command(context.Background(), n.t, file, args)
	cmd.Env = append(cmd.Env, n.Env...)
	ctx, cancel := context.WithTimeout(n.t.Context(), patience)
	defer cancel()
	n.logFrom = len(n.log.String())
	n.process, err = launch.Start(ctx, cmd, func(line []byte) { fmt.Fprintf(&n.log, "%s\n", line) })
	return err
}

// Runs reports whether the node's process runs.
func (n *Node) Runs() bool { return n.process != nil && !isClosed(n.process.Exited) }

// PID returns the id of the latest process.
func (n *Node) PID() int { return n.process.PID() }

// Signal sends a signal to the latest process.
func (n *Node) Signal(s os.Signal) error { return n.process.Signal(s) }

// Stop shuts the node down cleanly.
func (n *Node) Stop() {
	n.t.Helper()
	Check(n.t, n.process.Stop(patience))
}

// Kill ends the node with SIGKILL, if it runs.
func (n *Node) Kill() {
	if n.process != nil {
		n.process.Kill()
	}
}

// LoseDisk kills the node and deletes its data folder.
func (n *Node) LoseDisk() {
	n.t.Helper()
	n.Kill()
	Check(n.t, os.RemoveAll(n.Data()))
}

// Log returns the node's log since its latest start, as lines of JSON.
func (n *Node) Log() string { return n.log.String()[n.logFrom:] }

// AwaitLog waits until Log contains a text.
func (n *Node) AwaitLog(text string) {
	n.t.Helper()
	Await(n.t, "the log line "+text, func() bool { return strings.Contains(n.Log(), text) })
}

// Probe returns an error unless an HTTP path, such as /readyz, answers with status 200.
func (n *Node) Probe(path string) error {
	_, err := n.get(path)
	return err
}

// Readiness returns the text of /readyz, which may have a warning after "ok".
func (n *Node) Readiness() (string, error) { return n.get("/readyz") }

// Metrics returns the page /metrics.
func (n *Node) Metrics() (string, error) { return n.get("/metrics") }

// HasMetric reports whether /metrics has a line, such as "kcoord_disk_full 1".
func (n *Node) HasMetric(line string) bool {
	page, _ := n.Metrics() // empty after an error
	return strings.Contains(page, "\n"+line+"\n")
}

// AwaitMetrics waits for each of these lines in /metrics.
func (n *Node) AwaitMetrics(lines ...string) {
	n.t.Helper()
	for _, line := range lines {
		Await(n.t, line+" on "+n.String(), func() bool { return n.HasMetric(line) })
	}
}

// Page returns a view of the web page.
func (n *Node) Page(path string) (string, error) { return n.get(path) }

// Allocations returns the number of objects that the process has allocated on its heap.
func (n *Node) Allocations() (count float64) {
	n.t.Helper()
	profile, err := n.get("/debug/pprof/heap?debug=1")
	Check(n.t, err)
	_, number, _ := strings.Cut(profile, "# Mallocs = ")
	_, err = fmt.Sscan(number, &count)
	Check(n.t, err)
	return count
}

// OpenPage returns the body of a page that is too large to keep in memory. The caller closes it.
func (n *Node) OpenPage(path string, timeout time.Duration) (io.ReadCloser, error) {
	at := n.Settings["http"]
	if n.Token != "" {
		at = ":" + n.Token + "@" + at
	}
	resp, err := (&http.Client{Timeout: timeout}).Get("http://" + at + path)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		defer resp.Body.Close()
		reason, _ := io.ReadAll(resp.Body)
		return nil, fmt.Errorf("%s of %s: %s: %s", path, n, resp.Status, reason)
	}
	return resp.Body, nil
}

func (n *Node) get(path string) (string, error) {
	page, err := n.OpenPage(path, patience)
	if err != nil {
		return "", err
	}
	defer page.Close()
	body, err := io.ReadAll(page)
	return string(body), err
}

// AwaitReady waits until /readyz succeeds.
func (n *Node) AwaitReady() {
	n.t.Helper()
	Retry(n.t, n.String()+" to be ready", func() error { return n.Probe("/readyz") })
}

// Leads reports whether the node answers as the coordinator. While the broker is down, a leader cannot answer for an
// unknown group either, so the metrics decide.
func (n *Node) Leads() bool {
	if n.mayRelay || strings.HasPrefix(n.Settings["listeners"], "SASL_") { // the answer to a request would not tell
		metrics, err := n.Metrics()
		return err == nil && !strings.Contains(metrics, "\nkcoord_quorum_leader 0\n")
	}
	_, err := n.Offset("nobody", "nothing")
	isUndecided := errors.Is(err, kerr.NotCoordinator) && strings.Contains(n.Log(), "the broker does not say whether")
	if !isUndecided {
		return err == nil
	}
	metrics, err := n.Metrics()
	return err == nil && !strings.Contains(metrics, "\nkcoord_quorum_leader 0\n")
}
