package pebblelog

import (
	"bytes"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/storage"
)

// lazyWorld has three open shards, on one node or on the leader of a quorum.
type lazyWorld struct {
	t       *testing.T
	b       *Backend
	backend storage.Backend // b, or its Leader
	logs    [3]storage.Log
}

func newLazyWorld(t *testing.T, isQuorum bool) *lazyWorld {
	o := noFoldOptions(vfs.NewMem())
	o.Replicated = isQuorum
	w := &lazyWorld{t: t, b: mustOpen(t, "data", o)}
	t.Cleanup(func() { w.check(w.b.Close()) })
	w.backend = w.b
	if isQuorum {
		leader, err := w.b.Lead(w.apply, func() bool { return true })
		w.check(err)
		w.backend = leader
	}
	for id := range w.logs {
		w.open(storage.ShardID(id), func() {})
	}
	return w
}

func (w *lazyWorld) check(err error) {
	if err != nil {
		w.t.Error(err)
	}
}

func (w *lazyWorld) apply(sets []byte) {
	w.check(w.b.Apply(bytes.Clone(sets), func(*pebble.Batch) error { return nil }))
}

func (w *lazyWorld) open(id storage.ShardID, durable func()) {
	var err error
	w.logs[id], err = w.backend.Open(id, func(storage.Offset, error) { durable() })
	w.check(err)
}

func (w *lazyWorld) durable(id storage.ShardID) int64 { return w.b.shard(id).durable.Load() }

func oneRecord(size int) []storage.Record {
	return []storage.Record{body("e", "k", strings.Repeat("v", size))}
}

func TestLazyRecordsWaitForAnotherCommit(t *testing.T) {
	ends := map[string]func(*lazyWorld){
		"an append to the shard":     func(w *lazyWorld) { w.check(w.logs[0].Append(oneRecord(1))) },
		"an append to another shard": func(w *lazyWorld) { w.check(w.logs[2].Append(oneRecord(1))) },
		"Hurry":                      func(w *lazyWorld) { w.logs[0].Hurry() },
		"Open":                       func(w *lazyWorld) { w.open(0, func() {}) },
		"Close":                      func(w *lazyWorld) { w.check(w.backend.Close()) },
		"the timer":                  func(*lazyWorld) { time.Sleep(maxLazyWait) },
	}
	for _, isQuorum := range []bool{false, true} {
		for name, end := range ends {
			t.Run(fmt.Sprintf("%s, quorum %t", name, isQuorum), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newLazyWorld(t, isQuorum)
					w.check(w.logs[1].AppendLazily(oneRecord(1))) // the timer must also work a second time
					time.Sleep(2 * maxLazyWait)
					began := time.Now()
					w.check(w.logs[0].AppendLazily(oneRecord(1)))
					w.check(w.logs[1].AppendLazily(oneRecord(1)))
					w.logs[2].Hurry() // this log has no lazy records
					synctest.Wait()
					if n := w.b.commitCount.Load(); n != 1 {
						t.Fatalf("%d commits before the end of the wait, want 1", n)
					}
					end(w)
					synctest.Wait()
					if n := w.b.commitCount.Load(); n != 2 || w.durable(0) == 0 || w.durable(1) != 2 {
						t.Errorf("after %d commits, the shards are durable up to %d and %d", n, w.durable(0), w.durable(1))
					}
					if name != "the timer" && time.Since(began) > 0 {
						t.Error("the commit has waited for the timer")
					}
					if seconds := w.b.Stats().Append.Sum; seconds > 0 {
						t.Errorf("the statistics blame the disk for %v s", seconds)
					}
				})
			})
		}
	}
}

// Shard 1 is queued first, and its records fill an entry. The term ends after one entry.
func TestLazyRecordIsNotOvertakenInAnEarlierEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLazyWorld(t, true)
		entries := make(chan []byte, 1)
		leader, err := w.b.Lead(func(sets []byte) { entries <- bytes.Clone(sets) }, func() bool { return true })
		w.check(err)
		w.backend = leader
		w.open(0, func() {})
		w.open(1, func() {})
		w.check(w.logs[1].AppendLazily(oneRecord(1)))
		w.check(w.logs[0].AppendLazily(oneRecord(1)))
		w.check(w.logs[1].Append(oneRecord(fullEntry)))
		w.apply(<-entries)
		leader.Depose()
		if w.durable(0) == 0 {
			t.Errorf("the first entry lacks the lazy record, and has %d records of the other shard", w.durable(1))
		}
	})
}

// The test stops a commit after it has taken its queue, and before it takes the write set of shard 2. The lazy record of shard 0
// is then too late for that commit, so the next record of shard 2 must miss it too.
func TestLazyRecordIsNotOvertakenDuringACommit(t *testing.T) {
	for _, isQuorum := range []bool{false, true} {
		w := newLazyWorld(t, isQuorum)
		isTaken := w.b.commitQueue.isEmpty
		if isQuorum {
			isTaken = w.b.leader.Load().queue.isEmpty
		}
		w.open(2, func() {
			if w.durable(2) == 2 && w.b.commitCount.Load() == 1 && w.durable(0) == 0 {
				t.Errorf("quorum %t: a later record is durable before the lazy one", isQuorum)
			}
		})
		obstacle := w.b.shard(1)
		w.b.cutting.Lock() // so that no commit begins before the obstacle is in place
		w.check(w.logs[1].Append(oneRecord(1)))
		w.check(w.logs[2].Append(oneRecord(1)))
		obstacle.mu.Lock()
		w.b.cutting.Unlock()
		for !isTaken() {
			runtime.Gosched()
		}
		var appends sync.WaitGroup
		appends.Go(func() {
			w.check(w.logs[0].AppendLazily(oneRecord(1)))
			w.check(w.logs[2].AppendLazily(oneRecord(1)))
		})
		for range 1000 {
			runtime.Gosched()
		}
		obstacle.mu.Unlock()
		appends.Wait()
		w.open(2, func() {}) // waits for the callbacks
	}
}

func (q *queue[T]) isEmpty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items) == 0
}
