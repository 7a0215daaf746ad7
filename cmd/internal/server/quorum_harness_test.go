package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/internal/launch"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

// TestMain turns the test binary into a node if it gets settings, so that tests can kill nodes.
func TestMain(m *testing.M) {
	slow.Overlap(5)
	settings := strings.Fields(os.Getenv("TEST_NODE_SETTINGS"))
	if len(settings) == 0 {
		os.Exit(m.Run())
	}
	var sources config.Sources
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		if key == "config" {
			sources.YAML = value
		} else {
			sources.Flags = append(sources.Flags, config.Setting{Key: key, Value: value, Source: "as --set"})
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // ends when the test closes it, or dies
		cancel()
	}()
	c, err := config.Load(sources)
	if err == nil {
		err = Run(ctx, Options{Config: c, Load: func() (config.Config, error) { return config.Load(sources) }})
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// testNode is a process of a quorum.
type testNode struct {
	*launch.Process
	stdin io.Closer // closing it shuts the node down
	conn  *grpc.ClientConn

	mu  sync.Mutex
	log strings.Builder
}

func (n *testNode) logged() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.log.String()
}

func (n *testNode) quorumAddress() string {
	_, rest, _ := strings.Cut(n.logged(), `"quorum":"`)
	address, _, _ := strings.Cut(rest, `"`)
	return address
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// startQuorum starts a node for each list of settings, and waits until all are voters.
func startQuorum(t *testing.T, settings ...string) (all []*testNode) {
	for _, s := range settings {
		all = append(all, addNode(t, all, s))
	}
	for _, n := range all {
		eventually(t, func() error {
			return n.serves("/metrics", fmt.Sprintf(`kcoord_quorum_members{kind="voter"} %d`, len(all)))
		})
		eventually(t, n.checkReady)
	}
	return all
}

// checkReady accepts one warning, because a fake broker advertises no sidecar. Any other warning would take its place.
func (n *testNode) checkReady() error {
	if n.serves("/readyz", "ok, but clients bypass kcoord") == nil {
		return nil
	}
	return n.serves("/readyz", "ok\n")
}

// addNode starts a node that joins the given ones.
func addNode(t *testing.T, all []*testNode, settings string) *testNode {
	dir, id := t.TempDir(), len(all)
	m := datafolder.Membership{ClusterID: "AAAAAAAAAAAAAAAAAAAAAQ", NodeID: int32(id), DirectoryID: [16]byte{1, byte(id)}, Standalone: id == 0}
	if err := datafolder.Format(dir, m); err != nil {
		t.Fatal(err)
	}
	if id > 0 {
		settings += " quorum.auto.join.enable=true quorum.bootstrap.servers=" + all[0].quorumAddress()
	}
	return startNode(t, "data="+dir+" "+settings)
}

func startNode(t *testing.T, settings string) *testNode {
	return startCommand(t, exec.Command(must(os.Executable())), settings)
}

// nodeAfter returns a command that runs a line of shell code, and then becomes a node.
func nodeAfter(line string) *exec.Cmd {
	return exec.Command("sh", "-c", line+` && exec "$0"`, must(os.Executable()))
}

func startCommand(t *testing.T, cmd *exec.Cmd, settings string) *testNode {
	cmd.Env = append(os.Environ(), "TEST_NODE_SETTINGS=listen=127.0.0.1:0 admin=127.0.0.1:0 http=127.0.0.1:0 quorum.listen=127.0.0.1:0 "+
		"quorum.fetch.timeout.ms=2000 "+ // with the default, a busy machine causes elections
		"offsets.topic.num.partitions=2 transaction.state.log.num.partitions=2 group.initial.rebalance.delay.ms=0 metrics.group.lag=off "+settings)
	n := &testNode{stdin: must(cmd.StdinPipe())}
	var err error
	n.Process, err = launch.Start(t.Context(), cmd, func(line []byte) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.log.WriteString(string(line) + "\n")
	})
	if err != nil {
		t.Fatalf("%v\n%s", err, n.logged())
	}
	n.conn = must(grpc.NewClient(n.Admin, grpc.WithTransportCredentials(insecure.NewCredentials())))
	t.Cleanup(func() {
		n.conn.Close()
		n.Kill()
		if t.Failed() || strings.Contains(n.logged(), "DATA RACE") {
			t.Errorf("log of %s:\n%s", n.Kafka, n.logged())
		}
	})
	return n
}

// serves returns an error unless a page of the HTTP port contains a text.
func (n *testNode) serves(path, want string) error {
	resp, err := http.Get("http://" + n.HTTP + path)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if body, _ := io.ReadAll(resp.Body); !strings.Contains(string(body), want) {
		return fmt.Errorf("%s lacks %q: %.100s", path, want, body)
	}
	return nil
}

// eventually repeats a check until it passes. On a busy machine there can be an election at any time.
func eventually(t *testing.T, check func() error) {
	t.Helper()
	tick, limit := time.Tick(50*time.Millisecond), time.Now().Add(90*time.Second)
	for err := check(); err != nil; err = check() {
		if (<-tick).After(limit) {
			t.Fatal(err)
		}
	}
}

// findLeader returns the leader and the other nodes.
func findLeader(t *testing.T, all []*testNode) (*testNode, []*testNode) {
	t.Helper()
	var i int
	eventually(t, func() error {
		if i = slices.IndexFunc(all, func(n *testNode) bool { return n.serves("/metrics", "\nkcoord_quorum_leader 1") == nil }); i < 0 {
			return errors.New("there is no leader")
		}
		return nil
	})
	return all[i], slices.Delete(slices.Clone(all), i, i+1)
}

// ask sends one request to a node.
func ask[T kmsg.Response](t *testing.T, n *testNode, version int16, req kmsg.Request) T {
	t.Helper()
	req.SetVersion(version)
	resp := req.ResponseKind()
	eventually(t, func() error {
		c, err := rawclient.Dial(n.Kafka)
		if err != nil {
			return err
		}
		defer c.Close()
		_, err = rawclient.Do(c, req, resp)
		return err
	})
	return resp.(T)
}

func expect[T comparable](what string, got, want T) error {
	if got != want {
		return fmt.Errorf("%s is %v, not %v", what, got, want)
	}
	return nil
}
