package coordinator

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/memlog"
	"github.com/kcoord/kcoord/storage/pebblelog"
	"github.com/kcoord/kcoord/storage/raftlog"
)

var deletedTopic = map[string][16]byte{"t": {}}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// storeOffset appends an offset of the topic "t" with a key of version 0.
func storeOffset(t *testing.T, b storage.Backend, id string, txn storage.Txn) {
	t.Helper()
	key, keyErr := (&groupmeta.LegacyOffsetCommitKey{Group: id, Topic: "t"}).AppendTo(nil)
	value, valueErr := (&groupmeta.LegacyOffsetCommitValue{Offset: 1, CommitTimestamp: time.Now().UnixMilli()}).AppendTo(nil, 0)
	noError(t, errors.Join(keyErr, valueErr))
	durable := make(chan error, 1)
	log, err := b.Open(ShardOf(id, 4), func(_ storage.Offset, err error) {
		select {
		case durable <- err:
		default:
		}
	})
	noError(t, err)
	noError(t, log.Append([]storage.Record{{Key: key, Value: value, Time: time.Now(), Txn: txn}}))
	noError(t, <-durable)
}

func openPebble(t *testing.T, dir string) *pebblelog.Backend {
	b, err := pebblelog.Open(dir, Index, pebblelog.Options{CacheBytes: 1 << 20, MemTableBytes: 256 << 10})
	noError(t, err)
	return b
}

// leadReplicas runs a function during a term of the first store. All stores apply its entries.
func leadReplicas(t *testing.T, at *raftlog.Position, run func(storage.Backend), stores ...*raftlog.Store) {
	at.Term++
	proposals, ended := make(chan []byte, 2), make(chan struct{})
	term, err := stores[0].Lead(at.Term, func(data []byte) { proposals <- data }, func() bool { return true })
	noError(t, err)
	go func() {
		defer close(ended)
		for {
			select {
			case data := <-proposals:
				at.Index++
				if err := errors.Join(stores[1].Apply(*at, data, nil), stores[0].Apply(*at, data, nil)); err != nil {
					t.Error(err)
				}
			case <-term.Done():
				return
			}
		}
	}()
	defer func() { term.Depose(); <-ended }()
	run(term)
}

func TestDeletedTopicLoadsOnlyItsGroups(t *testing.T) {
	type step = func(storage.Backend)
	for name, run := range map[string]func(t *testing.T, before, after step){
		"restart": func(t *testing.T, before, after step) {
			dir := t.TempDir()
			for _, use := range []step{before, after} {
				b := openPebble(t, dir)
				use(b)
				noError(t, b.Close())
			}
		},
		"copy of a running node": func(t *testing.T, before, after step) {
			b, dir := openPebble(t, t.TempDir()), filepath.Join(t.TempDir(), "copy")
			before(b)
			_, err := b.Checkpoint(dir)
			noError(t, errors.Join(err, b.Close()))
			b = openPebble(t, dir)
			after(b)
			noError(t, b.Close())
		},
		"failover": func(t *testing.T, before, after step) {
			var stores [2]*raftlog.Store
			for i := range stores {
				s, err := raftlog.Open(t.TempDir(), Index, raftlog.Options{Log: pebblelog.Options{CacheBytes: 1 << 20, MemTableBytes: 256 << 10}})
				noError(t, err)
				t.Cleanup(func() { s.Close() })
				stores[i] = s
			}
			var at raftlog.Position
			leadReplicas(t, &at, before, stores[0], stores[1])
			leadReplicas(t, &at, after, stores[1], stores[0])
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(b storage.Backend) {
				storeOffset(t, b, "legacy", storage.Txn{})
				n := openTest(t, b)
				defer n.Close()
				for i := range 40 {
					do[*kmsg.OffsetCommitResponse](t, n, commit(fmt.Sprint("g", i), "other", 2))
				}
				for _, id := range []string{"g1", "g2", "g3"} {
					do[*kmsg.OffsetCommitResponse](t, n, commit(id, "t", 1))
				}
			}, func(b storage.Backend) {
				n := openTest(t, b)
				defer n.Close()
				offset(t, n, "g1", "t") // loads it
				offset(t, n, "g10", "t")
				misses := n.Stats().Misses
				deleted, err := n.DeleteTopicOffsets(deletedTopic)
				if loads := n.Stats().Misses - misses; err != nil || deleted != 4 || loads != 3 {
					t.Errorf("%d offsets and %d loads, want 4 and 3: %v", deleted, loads, err)
				}
				for _, id := range []string{"g1", "g2", "g3", "legacy"} {
					if got := offset(t, n, id, "t"); got != -1 {
						t.Errorf("%s still has the offset %d", id, got)
					}
				}
			})
		})
	}
}

// A scan does not see pending offsets. Their transaction would commit them for a new topic of the same name.
func TestDeletedTopicWithPendingOffsets(t *testing.T) {
	for _, wasUnreadable := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			b := memlog.New(Index)
			storeOffset(t, b, "g", storage.Txn{Kind: storage.Pending, Producer: 7})
			var isUnreadable atomic.Bool
			isUnreadable.Store(wasUnreadable)
			b.OnLoad(func(string, int) error {
				if isUnreadable.Load() {
					return errors.New("unreadable")
				}
				return nil
			})
			n := openTest(t, b)
			defer func() { n.Close(); b.Close() }()
			synctest.Wait()
			isUnreadable.Store(false)
			if deleted, err := n.DeleteTopicOffsets(deletedTopic); deleted != 1 || err != nil {
				t.Errorf("unreadable at the start: %t: %d offsets, %v", wasUnreadable, deleted, err)
			}
		})
	}
}
