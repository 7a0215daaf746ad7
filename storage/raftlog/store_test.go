package raftlog

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/logtest"
	"github.com/kcoord/kcoord/storage/pebblelog"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

// TestLog runs the tests of all backends. After each restart, the other node leads.
func TestLog(t *testing.T) {
	slow.LimitChecks(t)
	logtest.Run(t, func(t logtest.TB) *logtest.Store { return leaderStore(newCluster(t, 2), 0) })
}

func leaderStore(c *cluster, node int) *logtest.Store {
	term := c.serve(node)
	return &logtest.Store{
		Backend: term,
		Fold:    func(id storage.ShardID) { get(term.backend.DurableEnd(id)) },
		Clean: func(id storage.ShardID, now time.Time) {
			expired := map[string]bool{}
			must(term.Latest(id, func(_ storage.Offset, r storage.Record) error {
				if r.Txn.Kind == storage.Plain {
					expired[string(r.Key)] = r.Time.Before(now.Add(-logtest.Retention))
				}
				return nil
			}))
			must(term.Purge(id, func(key []byte) bool { return expired[string(key)] }))
		},
		Reopen: func() *logtest.Store {
			must(term.Close())
			return leaderStore(c, 1-node)
		},
		Crash: func() *logtest.Store {
			c.depose()
			c.crash(node, 50)
			return leaderStore(c, 1-node)
		},
	}
}

func TestEntries(t *testing.T) {
	fs := vfs.NewCrashableMem()
	s := open(t, fs)
	entry := func(term storage.Term, index uint64) Entry { return Entry{Position{term, index}, 7, []byte{1, 2}} }
	must(s.Bootstrap(Position{1, 1}, []byte{1}))
	must(s.Append(Vote{3, 9, 1, false}, []Entry{entry(2, 2), entry(2, 3), entry(2, 4), entry(2, 5)}, true))
	must(s.Apply(Position{2, 2}, nil, []byte{2}))
	must(s.Truncate(Position{2, 2}))
	must(s.Append(Vote{}, []Entry{entry(3, 4)}, false))
	must(s.Append(Vote{}, nil, true))

	s = open(t, crashed(fs, 0))
	want := State{Vote: Vote{3, 9, 2, false}, Truncated: Position{2, 2}, Last: Position{3, 4}, Applied: Position{2, 2}, Membership: []byte{2}}
	if got := get(s.State()); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for limit, n := range map[uint64]int{0: 1, 3: 1, 4: 2, math.MaxUint64: 2} {
		if got := get(s.Entries(3, 9, limit)); fmt.Sprint(got) != fmt.Sprint([]Entry{entry(2, 3), entry(3, 4)}[:n]) {
			t.Errorf("up to %d bytes: %v", limit, got)
		}
	}
	if _, err := s.Entries(2, 4, 100); !errors.Is(err, ErrTruncated) {
		t.Errorf("a truncated entry: %v", err)
	}
	for name, err := range map[string]error{
		"a gap":                         s.Append(Vote{}, []Entry{entry(3, 6)}, true),
		"a skipped entry":               s.Apply(Position{3, 4}, nil, nil),
		"an unknown kind":               s.Apply(Position{2, 3}, []byte{99}, nil),
		"truncating an unapplied entry": s.Truncate(Position{2, 3}),
		"a second bootstrap":            s.Bootstrap(Position{1, 1}, nil),
	} {
		if err == nil {
			t.Errorf("%s was accepted", name)
		}
	}
}

func TestUsedFolderJoinsQuorum(t *testing.T) {
	fs := vfs.NewMem()
	alone := get(pebblelog.Open("data", logtest.Index, options(fs).Log))
	write(t, alone, "a", "1")
	must(alone.Close())
	first, second := open(t, fs), open(t, vfs.NewMem())
	if !get(first.HasRecords()) || get(second.HasRecords()) {
		t.Error("only the used folder must have records")
	}
	must(first.Bootstrap(Position{1, 1}, []byte("first")))
	install(second, stream(first))
	if got, st := values(second.Latest), get(second.State()); got != "map[a:1]" || string(st.Membership) != "first" {
		t.Errorf("the second node has %s and %+v", got, st)
	}
	must(first.Close())
	if _, err := pebblelog.Open("data", logtest.Index, options(fs).Log); !errors.Is(err, storage.ErrFormat) || !strings.Contains(err.Error(), "quorum") {
		t.Errorf("opening a replica alone: %v", err)
	}
}

func TestDamagedEntryStopsNode(t *testing.T) {
	c := newCluster(t, 1)
	log, d := openLog(c.lead(0))
	d.Append(t, log, step("a", "value"))
	first := <-c.proposals
	c.commit(first)
	d.Append(t, log, step("a", "later"))
	for i, data := range [][]byte{first[:3], first[:20], bytes.Replace(first, []byte("value"), []byte("other"), 1), <-c.proposals} {
		o := options(vfs.NewMem())
		var fatal error
		o.Log.Fatal = func(err error) { fatal = err }
		s := get(Open("data", logtest.Index, o))
		if err := s.Apply(Position{1, 1}, data, nil); !errors.Is(err, storage.ErrCorrupt) || fatal == nil {
			t.Errorf("entry %d: %v, fatal: %v", i, err, fatal)
		}
		_ = s.Close()
	}
}

func TestDamagedSnapshotIsRefused(t *testing.T) {
	c := newCluster(t, 1)
	write(t, c.serve(0), "a", "1")
	good := stream(c.stores[0])
	damaged := [][]byte{bytes.Replace(good, []byte("FORMAT"), []byte("../out"), 1)}
	for i := 0; i < len(good); i += 53 {
		flipped := bytes.Clone(good)
		flipped[i] ^= 1
		damaged = append(damaged, good[:i], flipped)
	}
	for i, b := range damaged {
		if _, err := c.stores[0].Receive(bytes.NewReader(b)); err == nil {
			t.Errorf("stream %d was accepted", i)
		}
	}
	if left := get(c.disks[0].List("data/snapshots")); len(left) > 0 {
		t.Errorf("left on disk: %v", left)
	}
}

// TestSnapshotDuringWrites checks that a snapshot contains exactly the entries up to its position.
func TestSnapshotDuringWrites(t *testing.T) {
	c := newCluster(t, 1)
	term := c.serve(0)
	write(t, term, "a", "2")
	var stop atomic.Bool
	var writing sync.WaitGroup
	writing.Go(func() {
		for index := 3; !stop.Load(); index++ {
			write(t, term, "a", fmt.Sprint(index))
		}
	})
	s := open(t, vfs.NewMem())
	for range 10 {
		install(s, stream(c.stores[0]))
		if got, at := values(s.Latest), get(s.State()).Applied.Index; got != fmt.Sprintf("map[a:%d]", at) {
			t.Errorf("the snapshot at entry %d has %s", at, got)
		}
	}
	stop.Store(true)
	writing.Wait()
}

// TestCrashAtEveryWrite crashes a node while it appends, applies, truncates and installs a snapshot. Entry n sets a value
// to n. The node must keep its vote and the entries that it has acknowledged.
func TestCrashAtEveryWrite(t *testing.T) {
	c := newCluster(t, 1)
	term := c.serve(0)
	var snapshot []byte
	for index := 2; index <= 12; index++ {
		write(t, term, "a", fmt.Sprint(index))
		if index == 9 {
			snapshot = stream(c.stores[0])
		}
	}
	var acknowledged atomic.Uint64
	var mu sync.Mutex
	disk, crashes := vfs.NewCrashableMem(), map[*vfs.MemFS]uint64{}
	s := open(t, errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			mu.Lock()
			defer mu.Unlock()
			index := acknowledged.Load()
			crashes[crashed(disk, 0)], crashes[crashed(disk, 100)] = index, index
		}
		return nil
	})))
	must(s.Append(Vote{Term: 5, For: 7, Recovering: true}, nil, true))
	follow := func(lo, hi uint64) {
		for _, e := range get(c.stores[0].Entries(lo, hi, math.MaxUint64)) {
			must(s.Append(Vote{}, []Entry{e}, true))
			acknowledged.Store(e.Index)
			must(s.Apply(e.Position, e.Data, nil))
			must(s.Truncate(e.Position))
		}
	}
	follow(1, 6)
	install(s, snapshot)
	acknowledged.Store(9)
	follow(10, 13)
	must(s.Close())
	for fs, index := range crashes {
		checkRestart(t, fs, index)
	}
}

func checkRestart(t *testing.T, fs vfs.FS, acknowledged uint64) {
	s := get(Open("data", logtest.Index, options(fs)))
	defer s.Close()
	replay(s)
	st := get(s.State())
	if st.Applied.Index < acknowledged || acknowledged > 0 && (st.Vote.Term != 5 || st.Vote.For != 7 || !st.Vote.Recovering) {
		t.Fatalf("after entry %d was acknowledged: %+v", acknowledged, st)
	}
	if got := values(s.Latest); st.Applied.Index > 1 && got != fmt.Sprintf("map[a:%d]", st.Applied.Index) {
		t.Fatalf("at entry %d: %s", st.Applied.Index, got)
	}
}
