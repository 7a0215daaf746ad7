package demo

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"google.golang.org/grpc"

	adminclient "github.com/kcoord/kcoord/api/client"
	"github.com/kcoord/kcoord/internal/launch"
)

const anyPort = "127.0.0.1:0"

// server is a kcoord process.
type server struct {
	*launch.Process
	api        *grpc.ClientConn
	quorumPort string // empty outside a quorum

	isKilled atomic.Bool
	failure  string // the first line on stderr that is no log line; read it only after the process has exited
}

// startServer starts kcoord, and waits until it accepts connections. The demo fails if the process exits by itself.
func (d *demo) startServer(ctx context.Context, args ...string) (*server, error) {
	cmd := exec.Command(d.executable, append(args, "--admin", anyPort, "--http=")...)
	cmd.Env = environment()
	s := &server{}
	var err error
	s.Process, err = launch.Start(ctx, cmd, s.readLogLine)
	if err != nil {
		return nil, s.withFailure(err)
	}
	s.api, err = adminclient.Dial(s.Admin, adminclient.Credentials{}, grpc.WithDefaultCallOptions(grpc.WaitForReady(true)))
	if err != nil {
		s.Kill()
		return nil, err
	}
	d.cleanups = append(d.cleanups, s.kill)
	go func() {
		<-s.Exited
		if !s.isKilled.Load() {
			d.abort(s.withFailure(fmt.Errorf("kcoord %s has exited: %s", args[0], s.Status())))
		}
	}()
	return s, nil
}

func (s *server) readLogLine(text []byte) {
	if s.failure == "" && !json.Valid(text) {
		s.failure = strings.TrimPrefix(string(text), "kcoord: ")
	}
	var line struct{ Admin, Quorum string }
	if json.Unmarshal(text, &line) == nil && line.Admin != "" && line.Quorum != "" {
		s.quorumPort = line.Quorum
	}
}

func (s *server) withFailure(err error) error {
	if s.failure == "" {
		return err
	}
	return fmt.Errorf("%w: %s", err, s.failure)
}

// kill sends SIGKILL, and waits until the process has exited.
func (s *server) kill() {
	s.isKilled.Store(true)
	s.Kill()
	s.api.Close()
}

// command runs a command of kcoord, and returns its output.
func (d *demo) command(ctx context.Context, args ...string) ([]byte, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, d.executable, args...)
	cmd.Env, cmd.Stderr = environment(), &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("kcoord %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return out, nil
}

// environment returns the environment for the demo's processes. It leaves out the variables that are meant for the user's own
// kcoord.
func environment() []string {
	return slices.DeleteFunc(os.Environ(), func(variable string) bool {
		return strings.HasPrefix(variable, "KCOORD_") || strings.HasPrefix(variable, "NOTIFY_SOCKET=")
	})
}

// startBroker starts a broker inside the demo's own process, and returns its address. The broker has the node id 0, and starts
// with the demo's topic.
func (d *demo) startBroker() (string, error) {
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, topic), kfake.GroupMaxSessionTimeout(timeoutMillis*time.Millisecond))
	if err != nil {
		return "", fmt.Errorf("starting a broker: %w", err)
	}
	d.cleanups = append(d.cleanups, broker.Close)
	return broker.ListenAddrs()[0], nil
}

// dev holds a `kcoord dev` process, which has an embedded broker, and a client. After each restart, the client gets the new
// address of the process.
type dev struct {
	*demo
	server *server
	client *client
}

func newDev(d *demo) dev { return dev{demo: d, client: newClient("demo")} }

func (d *dev) dataFolder() string { return filepath.Join(d.folder, "data") }

// create starts kcoord for the first time, and creates the topic.
func (d *dev) create(ctx context.Context) error {
	if err := d.start(ctx); err != nil {
		return err
	}
	return d.client.createTopic(ctx)
}

func (d *dev) start(ctx context.Context) error {
	s, err := d.startServer(ctx, "dev", "--listen", anyPort, "--data", d.dataFolder())
	if err != nil {
		return err
	}
	d.server, d.client.addresses = s, []string{s.Kafka}
	return nil
}
