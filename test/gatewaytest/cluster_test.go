//go:build kafka

package gatewaytest

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/internal/freeport"
)

// brokers contains the node ids of all brokers.
var brokers = []int32{1, 2, 3}

// setup is the cluster that all tests share, because it takes long to start.
type setup struct {
	home, sh, kcoord string
	controller       int
	upstream, in     map[int32]int // ports of the brokers, and kcoord's port for each broker
	own              int           // kcoord's own port
	log              *os.File

	// Each broker has a second listener, which advertises the port of a sidecar.
	behindSidecar, sidecar, quorum map[int32]int
}

var cluster setup

func TestMain(m *testing.M) {
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

func run(m *testing.M) (code int, err error) {
	cluster = setup{
		home: os.Getenv("KAFKA_HOME"), sh: os.Getenv("KAFKA_SH"), kcoord: os.Getenv("KCOORD"),
		upstream: map[int32]int{}, in: map[int32]int{},
		behindSidecar: map[int32]int{}, sidecar: map[int32]int{}, quorum: map[int32]int{},
	}
	cluster.controller, cluster.own = freeport.Number(), freeport.Number()
	for _, id := range brokers {
		for _, of := range []map[int32]int{cluster.upstream, cluster.in, cluster.behindSidecar, cluster.sidecar, cluster.quorum} {
			of[id] = freeport.Number()
		}
	}
	defer func() {
		for _, id := range brokers {
			_ = cluster.kill(id)
		}
	}()
	if err := cluster.startBrokers(); err != nil {
		return 1, err
	}
	stop, err := cluster.startKcoord()
	if err != nil {
		return 1, err
	}
	defer stop()
	code = m.Run()
	if code != 0 {
		log, _ := os.ReadFile(cluster.log.Name())
		fmt.Fprintf(os.Stderr, "kcoord's log:\n%s", log)
	}
	return code, nil
}

func (s *setup) file(id int32) string {
	return filepath.Join(s.home, fmt.Sprintf("node%d.properties", id))
}

func (s *setup) properties(id int32) string {
	roles, listeners := "broker", fmt.Sprintf("PLAINTEXT://127.0.0.1:%d", s.upstream[id])
	if id == 1 {
		roles, listeners = "broker,controller", listeners+fmt.Sprintf(",CONTROLLER://127.0.0.1:%d", s.controller)
	}
	return fmt.Sprintf(`process.roles=%s
node.id=%d
controller.quorum.bootstrap.servers=127.0.0.1:%d
listeners=%s,SIDECAR://127.0.0.1:%d
advertised.listeners=%[4]s,SIDECAR://127.0.0.1:%[6]d
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SIDECAR:PLAINTEXT
log.dirs=data%[2]d
broker.rack=rack%[2]d
transaction.partition.verification.enable=false
broker.session.timeout.ms=3000
broker.heartbeat.interval.ms=500
offsets.topic.replication.factor=1
`, roles, id, s.controller, listeners, s.behindSidecar[id], s.sidecar[id])
}

// startBrokers formats and starts all brokers. kafka.sh would format the folder of each broker as a quorum of its own.
// So startBrokers itself formats the folders of the brokers without a controller.
func (s *setup) startBrokers() error {
	var all sync.WaitGroup
	failed := make([]error, len(brokers))
	for i, id := range brokers {
		if err := os.WriteFile(s.file(id), []byte(s.properties(id)), 0o600); err != nil {
			return err
		}
		all.Go(func() {
			if id != 1 {
				if _, err := s.java("kafka.tools.StorageTool", "format", "--no-initial-controllers", "-t", "AAAAAAAAAAAAAAAAAAAAAQ", "-c", s.file(id)); err != nil {
					failed[i] = err
					return
				}
			}
			failed[i] = s.start(id)
		})
	}
	all.Wait()
	for _, err := range failed {
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *setup) start(id int32) error {
	out, err := s.command(s.sh, "start", s.file(id)).CombinedOutput()
	if err != nil {
		return fmt.Errorf("broker %d does not start: %w: %s", id, err, out)
	}
	return nil
}

// kill sends SIGKILL to a broker.
func (s *setup) kill(id int32) error {
	pid, err := os.ReadFile(strings.TrimSuffix(s.file(id), ".properties") + ".pid")
	if err != nil {
		return err
	}
	n, err := strconv.Atoi(strings.TrimSpace(string(pid)))
	if err != nil {
		return err
	}
	return syscall.Kill(n, syscall.SIGKILL)
}

func (s *setup) command(name string, args ...string) *exec.Cmd {
	c := exec.Command(name, args...)
	c.Dir = s.home
	c.Env = append(os.Environ(), "LL=error")
	return c
}

// java runs one of Kafka's programs.
func (s *setup) java(class string, args ...string) (string, error) {
	c := s.command(s.sh, append([]string{"run", class}, args...)...)
	var out, errs bytes.Buffer
	c.Stdout, c.Stderr = &out, &errs
	if err := c.Run(); err != nil {
		return out.String(), fmt.Errorf("%s: %w: %s%s", class, err, out.String(), errs.String())
	}
	return out.String(), nil
}

func (s *setup) startKcoord() (stop func(), err error) {
	if s.log, err = os.Create(filepath.Join(s.home, "kcoord.log")); err != nil {
		return nil, err
	}
	var listen []string
	for _, id := range brokers {
		listen = append(listen, fmt.Sprintf("%d=127.0.0.1:%d", id, s.in[id]))
	}
	c := s.command(s.kcoord, "serve", "--listen", s.bootstrap(), "--data", filepath.Join(s.home, "kcoord"), "--log-format", "json",
		"--upstream", fmt.Sprintf("127.0.0.1:%d,127.0.0.1:%d", s.upstream[1], s.upstream[2]),
		"--set", "group.initial.rebalance.delay.ms=0", "--set", "gateway.listen="+strings.Join(listen, ","))
	c.Stdout, c.Stderr = s.log, s.log
	if err := c.Start(); err != nil {
		return nil, err
	}
	return func() { _ = c.Process.Signal(syscall.SIGTERM); _ = c.Wait() }, nil
}

func (s *setup) bootstrap() string { return fmt.Sprint("127.0.0.1:", s.own) }

// allowed returns the addresses that clients may use.
func (s *setup) allowed() map[string]bool {
	all := map[string]bool{s.bootstrap(): true}
	for _, p := range s.in {
		all[fmt.Sprint("127.0.0.1:", p)] = true
	}
	return all
}

// client returns a franz-go client. The test fails if the client connects to a broker directly.
func client(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	allowed := cluster.allowed()
	opts = append(opts, kgo.SeedBrokers(cluster.bootstrap()), kgo.MetadataMinAge(250*time.Millisecond), kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		if !allowed[addr] {
			t.Errorf("a client connects to %s and bypasses kcoord", addr)
		}
		return (&net.Dialer{}).DialContext(ctx, network, addr)
	}))
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

// topic creates a topic and waits until all brokers know it.
func topic(t *testing.T, name string, partitions int32, replicas int16) {
	t.Helper()
	adm := kadm.NewClient(client(t))
	await(t, "topic "+name, func(ctx context.Context) error {
		if _, err := adm.CreateTopic(ctx, partitions, replicas, nil, name); err != nil && !strings.Contains(err.Error(), "TOPIC_ALREADY_EXISTS") {
			return err
		}
		ends, err := adm.ListEndOffsets(ctx, name)
		if err != nil {
			return err
		}
		return ends.Error()
	})
}

// await calls a function until it succeeds.
func await(t *testing.T, what string, try func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 90*time.Second)
	defer cancel()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		err := try(ctx)
		if err == nil {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("%s: %v", what, err)
		}
	}
}
