package datafolder

import (
	"fmt"
	"maps"
	"path/filepath"
	"testing"
	"time"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

var logOptions = pebblelog.Options{IndexVersion: coordinator.IndexVersion, IsDisposable: coordinator.IsDisposable}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func withLog(t *testing.T, folder string, use func(storage.Backend) error) {
	t.Helper()
	b, err := pebblelog.Open(filepath.Join(folder, LogFolder), coordinator.Index, logOptions)
	check(t, err)
	check(t, use(b))
	check(t, b.Close())
}

// placement returns the keys of a watch's history with their shards.
func placement(shards int) map[string]storage.ShardID {
	all := map[string]storage.ShardID{string(history.Watched.Prefix()) + "p": 0}
	for i := range 40 {
		name := entity.Name{Kind: entity.Group, ID: fmt.Sprint("group-", i)}
		shard := storage.ShardID(entity.Partition(name.ID, shards))
		all[string(history.WatchedGroups())+name.ID] = shard
		all[string(history.Key{Stream: history.Deletions, Name: name, At: time.UnixMilli(5)}.Bytes())] = shard
	}
	return all
}

func newWatchFolder(t *testing.T) string {
	folder := t.TempDir()
	check(t, ClaimShards(folder, ShardsFile, 10))
	check(t, ClaimShards(folder, TxnShardsFile, 10))
	check(t, RememberWatchOnly(folder, true))
	withLog(t, folder, func(b storage.Backend) error {
		for key, shard := range placement(10) {
			check(t, appendAll(b, shard, []storage.Record{{Key: []byte(key), Value: []byte(key), Time: time.UnixMilli(5)}}))
		}
		return nil
	})
	return folder
}

func expectShards(t *testing.T, folder string, shards int) {
	t.Helper()
	check(t, ClaimShards(folder, ShardsFile, shards))
	got := map[string]storage.ShardID{}
	withLog(t, folder, func(b storage.Backend) error {
		for shard := range storage.ShardID(20) {
			log, err := b.Open(shard, func(storage.Offset, error) {})
			check(t, err)
			check(t, log.LoadOrphans([][]byte{[]byte(history.KeyPrefix)}, func(_ storage.Offset, r storage.Record) error {
				if _, isRepeated := got[string(r.Key)]; isRepeated || string(r.Value) != string(r.Key) {
					t.Errorf("shard %d has %q with the value %q", shard, r.Key, r.Value)
				}
				got[string(r.Key)] = shard
				return nil
			}))
		}
		return nil
	})
	if !maps.Equal(got, placement(shards)) {
		t.Errorf("the records are in the shards %v, want %v", got, placement(shards))
	}
}

func TestReshard(t *testing.T) {
	folder := newWatchFolder(t)
	for _, shards := range []int{3, 17, 17} {
		check(t, Reshard(folder, shards, shards+1, logOptions))
		check(t, ClaimShards(folder, TxnShardsFile, shards+1))
		expectShards(t, folder, shards)
	}
}

func TestReshardAfterACrash(t *testing.T) {
	folder := newWatchFolder(t)
	check(t, writeDurably(filepath.Join(folder, watchFile), "17\n"))
	withLog(t, folder, func(b storage.Backend) error { return moveHistory(b, 17, 17, false) })
	withLog(t, folder, func(b storage.Backend) error { return moveHistory(b, 4, 17, true) })
	check(t, Reshard(folder, 10, 10, logOptions))
	expectShards(t, folder, 10)
}

func TestReshardLeavesFoldersWithGroups(t *testing.T) {
	folder := newWatchFolder(t)
	withLog(t, folder, func(b storage.Backend) error {
		key, _ := (&groupmeta.OffsetCommitKey{Group: "g", Topic: "t"}).AppendTo(nil)
		value, _ := (&groupmeta.OffsetCommitValue{}).AppendTo(nil, 3)
		return appendAll(b, 9, []storage.Record{{Key: key, Value: value, Time: time.UnixMilli(5)}})
	})
	check(t, Reshard(folder, 3, 3, logOptions))
	expectShards(t, folder, 10)
}
