package datafolder

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

// watchFile exists while the log contains only the history that kcoord has collected in watch-only mode. During Reshard, the file
// stores the highest number of shards that may contain records.
const watchFile = "watch.only"

// RememberWatchOnly stores whether the log contains only the history that kcoord has collected in watch-only mode.
func RememberWatchOnly(folder string, is bool) error {
	file := filepath.Join(folder, watchFile)
	if is {
		return writeDurably(file, "")
	}
	if err := os.Remove(file); err != nil && !errors.Is(err, os.ErrNotExist) {
		return dataFolderError(err)
	}
	return nil
}

// WasWatchOnly reports whether the folder was last used in watch-only mode. It can stay true for the folder of a quorum's node.
func WasWatchOnly(folder string) bool {
	_, err := os.Stat(filepath.Join(folder, watchFile))
	return err == nil
}

// Reshard changes the numbers of shards in a folder that was used only in watch-only mode. That mode works with any numbers, but
// a coordinator needs the same numbers as the brokers. Reshard does not change other folders; ClaimShards checks those. After a
// crash, the next call completes the work, even if it asks for different numbers.
func Reshard(folder string, shards, txnShards int, o pebblelog.Options) (err error) {
	var unreadable error
	read := func(name string) int {
		text, err := readNumber(filepath.Join(folder, name))
		if !errors.Is(err, os.ErrNotExist) {
			unreadable = cmp.Or(unreadable, err)
		}
		n, _ := strconv.Atoi(text)
		return n
	}
	write := func(name string, n int) error { return writeDurably(filepath.Join(folder, name), formatNumber(n)) }
	old, oldTxn, unfinished := read(ShardsFile), read(TxnShardsFile), read(watchFile)
	if unreadable != nil {
		return unreadable
	}
	isDone := old == shards && oldTxn == txnShards && unfinished == 0
	if !WasWatchOnly(folder) || !IsUsed(folder) || old <= 0 || isDone {
		return nil
	}
	used := max(old, shards, unfinished)
	b, err := pebblelog.Open(filepath.Join(folder, LogFolder), coordinator.Index, o)
	if err != nil {
		return OpenLogError(err)
	}
	defer func() { err = errors.Join(err, b.Close()) }()
	for _, step := range []func() error{
		func() error { return checkNoEntities(b, used, oldTxn) },
		func() error { return write(watchFile, used) },
		func() error { return moveHistory(b, used, shards, false) },
		func() error { return moveHistory(b, used, shards, true) },
		func() error { return errors.Join(write(ShardsFile, shards), write(TxnShardsFile, txnShards)) },
	} {
		if err := step(); errors.Is(err, errHasEntities) {
			return nil
		} else if err != nil {
			return fmt.Errorf("dividing the history in %s into %d shards: %w", folder, shards, err)
		}
	}
	return RememberWatchOnly(folder, true)
}

var errHasEntities = errors.New("the log has groups or transactional ids")

// checkNoEntities fails if the log contains a group or transactional id. An older release, which ignores watchFile, may have used
// the folder as a coordinator.
func checkNoEntities(b storage.Backend, shards, txnShards int) error {
	for i := range shards + txnShards {
		id := storage.ShardID(i)
		if i >= shards {
			id = coordinator.TxnShards + storage.ShardID(i-shards)
		}
		log, err := b.Open(id, func(storage.Offset, error) {})
		if err == nil {
			err = log.Entities(func([]byte, []storage.Located, bool) error { return errHasEntities })
		}
		if err == nil { // also look for kcoord's own records about owners and moves, which can outlive a deleted group
			private := [][]byte{[]byte(ownership.MovePrefix), []byte(ownership.RecordPrefix)}
			err = log.LoadOrphans(private, func(storage.Offset, storage.Record) error { return errHasEntities })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// moveHistory finds the history records that are in the wrong shard. If the parameter "deletes" is false, it copies them to the
// right shard. Otherwise it deletes them from the wrong shard.
func moveHistory(b storage.Backend, used, shards int, deletes bool) error {
	for from := range storage.ShardID(used) {
		log, err := b.Open(from, func(storage.Offset, error) {})
		if err != nil {
			return err
		}
		byShard := map[storage.ShardID][]storage.Record{}
		err = log.LoadOrphans([][]byte{[]byte(history.KeyPrefix)}, func(_ storage.Offset, r storage.Record) error {
			id, isOfGroup := history.GroupOfKey(r.Key)
			switch to := storage.ShardID(entity.Partition(id, shards)); {
			case !isOfGroup || to == from:
			case deletes:
				byShard[from] = append(byShard[from], storage.Record{Key: bytes.Clone(r.Key), Time: r.Time})
			default:
				byShard[to] = append(byShard[to], storage.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value), Time: r.Time})
			}
			return nil
		})
		for to, records := range byShard {
			err = errors.Join(err, appendAll(b, to, records))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// appendAll waits until the records are durable.
func appendAll(b storage.Backend, shard storage.ShardID, records []storage.Record) error {
	const recordsPerStep = 256
	steps := slices.Collect(slices.Chunk(records, recordsPerStep))
	for _, step := range steps {
		for i := range step { // storage requires one timestamp for all records of a step (one append)
			step[i].Time = step[0].Time
		}
	}
	return wait.Store(context.Background(), b.Open, shard, steps...)
}
