package raftlog

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/goleak"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/logtest"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// must panics on an error, so it also works in other goroutines than that of the test.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

func get[T any](v T, err error) T {
	must(err)
	return v
}

func options(fs vfs.FS) Options {
	return Options{Checkpoints: "downgrades", Log: pebblelog.Options{
		FS: fs, FoldBytes: 1500, FoldTotalBytes: 3000, DeferredBytes: 20 << 10, CleanBytes: 1 << 40, CacheBytes: 1 << 20, MemTableBytes: 256 << 10,
		Now: func() time.Time { return time.Unix(0, 0) }, Fatal: must,
		Logf: func(format string, args ...any) {
			if message := fmt.Sprintf(format, args...); strings.Contains(message, pebble.NondeterministicSingleDelete.String()) {
				panic(message)
			}
		},
	}}
}

func open(t logtest.TB, fs vfs.FS) *Store {
	s := get(Open("data", logtest.Index, options(fs)))
	t.Cleanup(func() { must(s.Close()) })
	return s
}

// cluster takes the place of raft. An entry is committed when all stores have it.
type cluster struct {
	t      logtest.TB
	disks  []*vfs.MemFS
	stores []*Store
	last   Position

	term       *Term
	proposals  chan []byte
	committing sync.WaitGroup
}

func newCluster(t logtest.TB, nodes int) *cluster {
	c := &cluster{t: t}
	for i := range nodes {
		c.disks = append(c.disks, vfs.NewCrashableMem())
		c.stores = append(c.stores, open(t, c.disks[i]))
	}
	return c
}

// lead begins a term. The test commits the proposals.
func (c *cluster) lead(node int) *Term {
	c.depose()
	c.last.Term++
	c.commit(nil)
	proposals := make(chan []byte, 2)
	c.proposals = proposals
	c.term = get(c.stores[node].Lead(c.last.Term, func(data []byte) { proposals <- data }, func() bool { return true }))
	c.t.Cleanup(c.depose)
	return c.term
}

// serve begins a term whose proposals are committed in the background.
func (c *cluster) serve(node int) *Term {
	term := c.lead(node)
	c.committing.Go(func() {
		for {
			select {
			case data := <-c.proposals:
				c.commit(data)
			case <-term.Done():
				return
			}
		}
	})
	return term
}

func (c *cluster) depose() {
	if c.term != nil {
		c.term.Depose()
		c.committing.Wait()
	}
}

func (c *cluster) commit(data []byte) {
	c.last.Index++
	for _, s := range c.stores {
		must(s.Append(Vote{Term: c.last.Term}, []Entry{{Position: c.last, Data: data}}, true))
	}
	for _, s := range c.stores {
		must(s.Apply(c.last, data, nil))
	}
}

// crash restarts a node, which keeps a part of its unsynced data.
func (c *cluster) crash(node, percent int) {
	c.disks[node] = crashed(c.disks[node], percent)
	must(c.stores[node].Close())
	c.stores[node] = open(c.t, c.disks[node])
	replay(c.stores[node])
}

func crashed(fs *vfs.MemFS, percent int) *vfs.MemFS {
	return fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rand.New(rand.NewPCG(uint64(percent), 0))})
}

// replay applies all stored entries that are not applied.
func replay(s *Store) {
	st := get(s.State())
	for _, e := range get(s.Entries(st.Applied.Index+1, st.Last.Index+1, math.MaxUint64)) {
		must(s.Apply(e.Position, e.Data, nil))
	}
}

func stream(from *Store) []byte {
	snap := get(from.Snapshot())
	var b bytes.Buffer
	must(snap.Send(&b))
	must(snap.Close())
	return b.Bytes()
}

func install(to *Store, stream []byte) {
	snap := get(to.Receive(bytes.NewReader(stream)))
	must(to.Install(snap, Vote{}))
	must(snap.Close())
}

// step returns a step that sets the only key of an entity. An empty value stands for a tombstone.
func step(entity, value string) []storage.Record {
	return []storage.Record{{Key: logtest.Key(storage.Body, entity, ""), Value: append([]byte(nil), value...), Time: time.Unix(1, 0)}}
}

func openLog(b storage.Backend) (storage.Log, *logtest.Durable) {
	d := logtest.NewDurable(-1)
	return get(b.Open(0, d.Call)), d
}

// write appends a step to shard 0 and waits until it is durable.
func write(t logtest.TB, b storage.Backend, entity, value string) {
	log, d := openLog(b)
	d.Append(t, log, step(entity, value))
	d.Wait(t, log.End())
}

// values returns the latest value of each entity in shard 0, printed like a map.
func values(latest func(storage.ShardID, func(storage.Offset, storage.Record) error) error) string {
	all := map[string]string{}
	must(latest(0, func(_ storage.Offset, r storage.Record) error {
		all[string(r.Key[2:])] = string(r.Value)
		return nil
	}))
	return fmt.Sprint(all)
}

func (c *cluster) expect(want string) {
	c.t.Helper()
	for i, s := range c.stores {
		if got := values(s.Latest); got != want {
			c.t.Fatalf("node %d has %s, want %s", i, got, want)
		}
	}
}
