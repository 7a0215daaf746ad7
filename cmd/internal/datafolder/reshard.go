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

// watchFile exists while the log has only the history of a watch. During Reshard, it has the highest number of shards that
// may have records.
const watchFile = "watch.only"

// RememberWatchOnly notes whether the log has only the history of a watch.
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

// Reshard gives the folder of a watch other numbers of shards. A watch works with any, but a coordinator needs the brokers'.
// It leaves other folders to ClaimShards. After a crash, the next call completes the work, also with other numbers.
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
	if _, err := os.Stat(filepath.Join(folder, watchFile)); err != nil || !IsUsed(folder) || old <= 0 || isDone {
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

// checkNoEntities guards against a release that has served the folder without knowing watchFile.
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
		if err == nil { // a deleted group can leave private records
			private := [][]byte{[]byte(ownership.MovePrefix), []byte(ownership.RecordPrefix)}
			err = log.LoadOrphans(private, func(storage.Offset, storage.Record) error { return errHasEntities })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// moveHistory copies the records that are in the wrong shard to the right one. With deletes, it deletes the originals instead.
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
		for i := range step { // the records of a step have one time
			step[i].Time = step[0].Time
		}
	}
	return wait.Store(context.Background(), b.Open, shard, steps...)
}
