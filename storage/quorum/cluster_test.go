package quorum

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/logtest"
	"github.com/kcoord/kcoord/storage/pebblelog"
	"github.com/kcoord/kcoord/storage/raftlog"
)

// cluster runs whole replicas on disks in memory. Only the test's goroutine starts and stops them.
type cluster struct {
	network
	t     logtest.TB
	nodes []*node
	tune  func(*Options)

	leaders sync.Map // the process that has led each term
	logMu   sync.Mutex
	logs    strings.Builder
}

// node is a machine, which outlives its processes.
type node struct {
	*process
	options Options
	disk    *vfs.MemFS
}

type process struct {
	*Replica
	node      int32
	store     *raftlog.Store
	registers atomic.Pointer[registers] // of the latest term; clients may use them after it has ended
	fatal     atomic.Pointer[error]
	syncDelay atomic.Int64

	alive context.Context
	// crash cuts the power, and returns the disk as it was then. The goroutines run on without any effect.
	crash func() *vfs.MemFS
	// crashIn counts the writes down to a crash.
	crashIn  atomic.Int64
	isReaped bool
}

func (p *process) isAlive() bool { return p.alive.Err() == nil }

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func get[T any](v T, err error) T {
	must(err)
	return v
}

func member(node int32, disk byte) Member {
	return Member{Node: node, Directory: [16]byte{1, disk}, Endpoints: []Endpoint{{"CONTROLLER", fmt.Sprint("n", node), 1}}, Versions: Range{1, 5}}
}

// simulate runs a test in fake time, with a quorum that has elected a leader.
func simulate(t *testing.T, voters int, tune func(*Options), test func(c *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, voters, tune)
		c.startAll()
		if voters > 0 {
			c.settle()
		}
		test(c)
	})
}

func newCluster(t logtest.TB, voters int, tune func(*Options)) *cluster {
	c := &cluster{t: t, tune: tune}
	c.listeners, c.cuts, c.latency = map[string]*process{}, map[[2]int32]chan struct{}{}, time.Millisecond
	var first []Member
	for range voters {
		m := c.newNode().options.Self
		m.Versions = Range{}
		first = append(first, m)
	}
	for _, n := range c.nodes {
		n.options.Voters = first
	}
	t.Cleanup(func() {
		for _, n := range c.nodes {
			c.kill(n)
		}
		c.pumps.Wait()
		if t.Failed() {
			t.Logf("%s", c.logs.String())
		}
	})
	return c
}

// Write collects the log lines of all nodes.
func (c *cluster) Write(line []byte) (int, error) {
	c.logMu.Lock()
	defer c.logMu.Unlock()
	fmt.Fprintf(&c.logs, "%s %s", time.Now().Format("04:05.000"), line)
	return len(line), nil
}

func (c *cluster) awaitLog(text string) {
	c.t.Helper()
	c.until("a node logs "+text, func() bool { return c.hasLogged(text) })
}

func (c *cluster) hasLogged(text string) bool {
	c.logMu.Lock()
	defer c.logMu.Unlock()
	return strings.Contains(c.logs.String(), text)
}

// newNode formats a node without voters.
func (c *cluster) newNode() *node {
	n := &node{disk: vfs.NewCrashableMem(), options: Options{
		Self: member(int32(len(c.nodes)), 0), ClusterID: "cluster", Bootstrap: []string{"n0:1", "n1:1", "n2:1"},
	}}
	if c.tune != nil {
		c.tune(&n.options)
	}
	c.nodes = append(c.nodes, n)
	return n
}

func logOptions(fs vfs.FS) pebblelog.Options {
	return pebblelog.Options{
		FS: fs, FoldBytes: 1500, FoldTotalBytes: 3000, CleanBytes: 1 << 40, CacheBytes: 1 << 20, MemTableBytes: 256 << 10,
		Now: func() time.Time { return time.Unix(0, 0) }, Fatal: must,
	}
}

func (c *cluster) start(n *node) *node {
	c.kill(n)
	disk, o := n.disk, n.options
	alive, die := context.WithCancel(context.Background())
	p := &process{node: o.Self.Node, alive: alive, crash: sync.OnceValue(func() *vfs.MemFS {
		die()
		fmt.Fprintf(c, "node %d is down\n", o.Self.Node)
		return disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * rand.N(3), RNG: rand.New(rand.NewPCG(rand.Uint64(), 0))})
	})}
	fs := errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && p.crashIn.Add(-1) == 0 {
			p.crash()
		}
		return nil
	}))
	p.store = get(raftlog.Open("data", logtest.Index, raftlog.Options{Log: logOptions(fs)}))
	o.Log, o.Logger = p.store, zerolog.New(c).Level(zerolog.InfoLevel).With().Int32("node", p.node).Logger()
	o.Dial = func(ctx context.Context, address string) (net.Conn, error) { return c.dial(ctx, p, address) }
	o.Fatal = func(err error) { p.fatal.Store(&err) }
	o.beforeSync = func() {
		// Go's race detector can crash if two goroutines of a bubble receive from timers that are already due.
		if delay := time.Duration(p.syncDelay.Load()); delay > 0 {
			wait(alive, time.After(delay))
		}
	}
	if o.Lead == nil {
		o.Lead = func(term storage.Term, backend *raftlog.Term) (func(), error) {
			return func() {}, c.lead(p, term, backend)
		}
	}
	p.Replica, n.process = get(Open(o)), p
	c.mu.Lock()
	defer c.mu.Unlock()
	c.listeners[o.Self.Endpoints[0].Address()] = p
	return n
}

func (c *cluster) lead(p *process, term storage.Term, backend *raftlog.Term) error {
	if !p.isAlive() {
		return nil
	}
	if _, exists := c.leaders.Swap(term, p); exists {
		c.t.Errorf("term %d has two leaders", term)
	}
	r, err := openRegisters(p, backend)
	p.registers.Store(r)
	return err
}

// startAll starts the nodes that are down.
func (c *cluster) startAll() {
	for _, n := range c.nodes {
		if n.process == nil || !n.isAlive() {
			c.start(n)
		}
	}
}

func (c *cluster) kill(n *node) {
	if n.process == nil || n.isReaped {
		return
	}
	n.disk, n.isReaped = n.crash(), true
	n.stop()
	must(n.Close())
	must(n.store.Close())
	if err := n.fatal.Load(); err != nil {
		c.t.Errorf("node %d has failed: %v", n.node, *err)
	}
}

// replaceDisk starts a node with an empty folder and a new directory id.
func (c *cluster) replaceDisk(n *node) {
	c.kill(n)
	n.disk, n.options.Voters = vfs.NewCrashableMem(), nil
	n.options.Self.Directory[1]++
	c.start(n)
}

func (c *cluster) until(what string, condition func() bool) {
	c.t.Helper()
	for began := time.Now(); !condition(); time.Sleep(c.latency + time.Since(began)/100) {
		if time.Since(began) > time.Minute {
			for _, n := range c.nodes {
				fmt.Fprintf(c, "%+v\n", n.Status())
			}
			c.t.Fatalf("waited in vain until %s", what)
		}
	}
}

// findLeader returns the node that serves with a lease, or nil.
func (c *cluster) findLeader() *node {
	for _, n := range c.nodes {
		if n.process != nil && n.isAlive() {
			if r := n.registers.Load(); r != nil && r.backend.Current() {
				return n
			}
		}
	}
	return nil
}

func (c *cluster) leader() (l *node) {
	c.t.Helper()
	c.until("a node leads", func() bool { l = c.findLeader(); return l != nil })
	return l
}

// roles returns the leader and the other two of three nodes.
func (c *cluster) roles() (l, a, b *node) {
	l = c.leader()
	return l, c.nodes[(l.node+1)%3], c.nodes[(l.node+2)%3]
}

// settle waits until all running nodes are registered and have applied the whole log.
func (c *cluster) settle() {
	c.t.Helper()
	c.awaitApplied(math.MaxUint64)
}

// awaitApplied is like settle, but ignores the entries after an index.
func (c *cluster) awaitApplied(index uint64) {
	c.t.Helper()
	c.until("all nodes have caught up", func() bool {
		l := c.findLeader()
		for _, n := range c.nodes {
			if l == nil || n.isAlive() && !n.hasApplied(min(index, l.Status().LastIndex)) {
				return false
			}
		}
		return true
	})
}

func (p *process) hasApplied(index uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.log.applied >= index && p.isCaughtUp() && p.members.Members[p.id].equal(p.self)
}

func (c *cluster) write(value string) {
	c.t.Helper()
	c.until("a write succeeds", func() bool {
		_, err := c.leader().registers.Load().swap(0, value)
		return err == nil
	})
}

// expect checks that all running nodes have the same records, and that the first register has a value.
func (c *cluster) expect(want string) {
	c.t.Helper()
	c.expectEqualRecords()
	if got, err := c.leader().registers.Load().read(0); got != want || err != nil {
		c.t.Fatalf("read %.20q, %v; want %.20q", got, err, want)
	}
}

func (c *cluster) expectEqualRecords() {
	c.t.Helper()
	c.settle()
	records := func(n *node) (all string) {
		for shard := range storage.ShardID(registerCount) {
			must(n.store.Latest(shard, func(at storage.Offset, r storage.Record) error {
				all += fmt.Sprintf("%d/%d=%.20q ", shard, at, r.Value)
				return nil
			}))
		}
		return all
	}
	want := records(c.leader())
	for _, n := range c.nodes {
		if n.isAlive() && records(n) != want {
			c.t.Fatalf("node %d has %s, but the leader has %s", n.node, records(n), want)
		}
	}
}

func (c *cluster) expectError(got, want error) {
	c.t.Helper()
	if !errors.Is(got, want) {
		c.t.Fatalf("got the error %v, want %v", got, want)
	}
}

func (c *cluster) expectNoLeader() {
	c.t.Helper()
	time.Sleep(5 * time.Second)
	if c.findLeader() != nil {
		c.t.Fatalf("node %d leads", c.findLeader().node)
	}
}
