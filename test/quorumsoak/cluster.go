//go:build linux

package main

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/kcoord/kcoord/internal/launch"
)

// Each node has an IP address of its own, so all nodes use the same ports.
const (
	clientPort  = "19092"
	quorumPort  = "19093"
	adminPort   = "19094"
	httpPort    = "19095"
	gatewayPort = "19200"
)

const (
	voterCount = 3
	clusterID  = "c29ha3NvYWtzb2Frc29haw"
	waitLimit  = 90 * time.Second // for conditions that must come true, even on an overloaded machine
)

// cluster runs the nodes of a quorum. Its methods return no errors: the first failure ends ctx, and all later commands
// and waits then return at once. Only one goroutine starts and stops nodes.
type cluster struct {
	plan
	ctx  context.Context
	fail context.CancelCauseFunc

	id     string  // the quorum's cluster id; a restore changes it
	nodes  []*node // including those that join later or have left
	voters []*node
	tls    *tls.Config // for the quorum port; nil on loopback
}

// node is one kcoord, across its restarts.
type node struct {
	id    int
	host  string
	data  string
	enter []string // command that enters the node's network namespace
	flags []string // of `kcoord serve`, without those of the quorum
	disk  *os.File // root of the node's own file system, if it has one

	process *launch.Process // nil while the node is down
	mayExit *atomic.Bool    // of this process
}

func (n *node) String() string { return fmt.Sprint("node", n.id) }

func (n *node) address(port string) string { return net.JoinHostPort(n.host, port) }

// admin returns the address of the admin API. The API has no tokens, so it stays on the loopback of the node's network.
func (n *node) admin() string {
	if net.ParseIP(n.host).IsLoopback() {
		return n.address(adminPort)
	}
	return net.JoinHostPort("127.0.0.1", adminPort)
}

// newCluster prepares gateways at subnet.1, subnet.2 and so on. The first three are the voters.
func newCluster(ctx context.Context, p plan, subnet string, nodes int) *cluster {
	c := &cluster{plan: p, id: clusterID}
	c.ctx, c.fail = context.WithCancelCause(ctx)
	for id := 1; id <= nodes; id++ {
		n := &node{id: id, host: fmt.Sprint(subnet, ".", id)}
		n.data = filepath.Join(p.dir, n.String(), "data")
		n.flags = []string{
			"--upstream", p.broker, "--listen", n.address(clientPort), "--admin", n.admin(), "--http", n.address(httpPort),
			"--set", "gateway.listen=*=" + n.address(gatewayPort), "--set", "group.initial.rebalance.delay.ms=0",
		}
		c.nodes = append(c.nodes, n)
	}
	c.voters = slices.Clone(c.nodes[:voterCount])
	return c
}

// loopbackSubnet derives addresses from a run's folder, so that several runs can share the machine.
func loopbackSubnet(dir string) string {
	sum := sha256.Sum256([]byte(dir))
	return fmt.Sprintf("127.%d.%d", sum[0]|1, sum[1])
}

// check fails the run if err is not nil. It reports whether the run continues.
func (c *cluster) check(err error) bool {
	if err != nil {
		c.fail(err)
	}
	return c.ctx.Err() == nil
}

func (c *cluster) err() error { return context.Cause(c.ctx) }

func (c *cluster) run(args ...string) string {
	out, err := output(c.ctx, args...)
	c.check(err)
	return out
}

// administer runs a kcoord command with a node's admin API.
func (c *cluster) administer(n *node, args ...string) error {
	ctx, cancel := context.WithTimeout(c.ctx, waitLimit)
	defer cancel()
	_, err := output(ctx, slices.Concat(n.enter, []string{c.kcoord}, args, []string{"--admin", n.admin()})...)
	return err
}

// await retries a function until it succeeds.
func (c *cluster) await(goal string, try func() error) {
	for began := time.Now(); c.ctx.Err() == nil; sleep(c.ctx, 50*time.Millisecond) {
		err := try()
		if err == nil {
			return
		}
		if time.Since(began) > waitLimit {
			c.fail(fmt.Errorf("waited %s for %s: %w", waitLimit, goal, err))
		}
	}
}

func (c *cluster) addresses(port string) (all []string) {
	for _, n := range c.nodes {
		all = append(all, n.address(port))
	}
	return all
}

// start starts nodes as members of the quorum.
func (c *cluster) start(nodes ...*node) {
	for _, n := range nodes {
		c.launch(n, c.kcoord, "--set", "quorum.listen="+n.address(quorumPort),
			"--set", "quorum.bootstrap.servers="+strings.Join(c.addresses(quorumPort), ","))
	}
}

func (c *cluster) launch(n *node, binary string, flags ...string) {
	log, err := os.OpenFile(filepath.Join(c.dir, n.String()+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if !c.check(err) {
		return
	}
	args := slices.Concat(n.enter, []string{binary, "serve", "--data", n.data}, n.flags, flags)
	cmd := exec.Command(args[0], args[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	ctx, cancel := context.WithTimeout(c.ctx, waitLimit)
	defer cancel()
	process, err := launch.Start(ctx, cmd, func(line []byte) { fmt.Fprintf(log, "%s\n", line) })
	if err != nil {
		log.Close()
		c.fail(fmt.Errorf("starting %s: %w", n, err))
		return
	}
	mayExit := new(atomic.Bool)
	n.process, n.mayExit = process, mayExit
	go func() {
		<-process.Exited
		log.Close()
		if !mayExit.Load() {
			c.fail(fmt.Errorf("%s exited by itself: %s", n, process.Status()))
		}
	}()
}

func (n *node) signal(s syscall.Signal) {
	if n.process != nil {
		_ = n.process.Signal(s) // launch reports an unexpected exit
	}
}

// expectExit allows the node's process to exit.
func (n *node) expectExit() {
	if n.process != nil {
		n.mayExit.Store(true)
	}
}

// kill sends SIGKILL to all nodes before it waits for any of them.
func (c *cluster) kill(nodes ...*node) {
	for _, n := range nodes {
		n.expectExit()
		n.signal(syscall.SIGKILL)
	}
	for _, n := range nodes {
		if n.process != nil {
			<-n.process.Exited
			n.process = nil
		}
	}
}

// stop shuts nodes down cleanly.
func (c *cluster) stop(nodes ...*node) {
	for _, n := range nodes {
		if n.process == nil {
			continue
		}
		n.expectExit()
		if err := n.process.Stop(waitLimit); err != nil {
			c.fail(fmt.Errorf("shutting %s down: %w", n, err))
		}
		n.process = nil
	}
}

func (c *cluster) close() {
	c.fail(nil)
	c.kill(c.nodes...)
}
