package upgrade

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
)

// ErrOtherLog means that a checkpoint was not taken from this log: some of its records are missing from the log, or differ there.
var ErrOtherLog = errors.New("the checkpoint was not taken from it")

// stoppedLog is a storage backend on which no coordinator is running.
type stoppedLog interface {
	storage.Backend
	storage.Compactor
	DurableEnd(storage.ShardID) (storage.Offset, error)
}

// Undo sets the current log back to the version of the checkpoint, and puts back the data that downgrades have removed since the
// checkpoint. All other changes stay. The argument shards lists the checkpoint's shards of groups and transactional ids.
//
// If hasOldTxns is true, Undo has put back deleted transactional ids, and the caller must treat the log as if it were restored
// from a backup. Undo is not atomic, so the argument current should be a copy of the log.
func Undo(current, checkpoint stoppedLog, index storage.Index, shards map[storage.ShardID]metadataversion.Log) (hasOldTxns bool, err error) {
	now, nowErr := readLedger(current)
	before, err := readLedger(checkpoint)
	if err := cmp.Or(err, nowErr); err != nil {
		return false, err
	}
	if now == nil || before == nil || now.Epoch < before.Epoch {
		return false, ErrOtherLog
	}
	u := undo{current: current, checkpoint: checkpoint, index: index, now: now, before: before}
	if err := u.findRewriters(); err != nil {
		return false, err
	}
	for id, log := range shards {
		records, err := u.lostRecords(id, log)
		if err == nil {
			steps := slices.Collect(slices.Chunk(records, 1)) // append each record alone, because records appended together share one timestamp
			err = wait.Store(context.Background(), current.Open, id, steps...)
		}
		if err != nil {
			return false, err
		}
	}
	return u.hasOldTxns, u.writeLedger()
}

type undo struct {
	current, checkpoint stoppedLog
	now, before         *ledger
	index               storage.Index

	classicOnly *metadataversion.Rewriter   // the rewriter for group.version 0
	possible    []*metadataversion.Rewriter // one for each version, because the targets of earlier downgrades are not stored
	latest      *metadataversion.Rewriter   // for the latest downgrade since the checkpoint; nil if there was none
	hasOldTxns  bool
}

func (u *undo) findRewriters() error {
	classicOnly := metadataversion.TargetOf(metadataversion.Latest)
	classicOnly.Levels[metadataversion.GroupVersion] = 0
	u.classicOnly = metadataversion.NewRewriter(classicOnly)
	r := cmp.Or(u.now.Rewrite, u.now.Last)
	if r != nil && (u.before.Last == nil || !u.before.Last.Began.Equal(r.Began)) {
		target, err := metadataversion.ParseTarget(r.Release)
		if err != nil {
			return err
		}
		u.latest = metadataversion.NewRewriter(target)
		u.possible = append(u.possible, u.latest)
	}
	for v := range metadataversion.All() {
		u.possible = append(u.possible, metadataversion.NewRewriter(metadataversion.TargetOf(v)))
	}
	return nil
}

// shardRecords has the latest records of one shard, without tombstones and without kcoord's private records.
type shardRecords struct {
	end        storage.Offset
	byOffset   map[storage.Offset]storage.Record // includes pending records
	committed  map[string]storage.Offset         // by key
	hasPending map[string]bool                   // by key
}

func readShard(b stoppedLog, id storage.ShardID) (s shardRecords, err error) {
	s = shardRecords{byOffset: map[storage.Offset]storage.Record{}, committed: map[string]storage.Offset{}, hasPending: map[string]bool{}}
	if s.end, err = b.DurableEnd(id); err != nil {
		return s, err
	}
	return s, latestOfKafka(b, id, func(at storage.Offset, r storage.Record) error {
		switch {
		case r.Value == nil:
			return nil
		case r.Txn.Kind == storage.Pending:
			s.hasPending[string(r.Key)] = true
		default:
			s.committed[string(r.Key)] = at
		}
		s.byOffset[at] = storage.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value), Time: r.Time}
		return nil
	})
}

// continues reports whether s can be a later state of the shard whose earlier records are in the argument. That is the case if s
// can result from appending records to that earlier log.
func (s shardRecords) continues(earlier shardRecords) bool {
	for at, r := range s.byOffset {
		old := earlier.byOffset[at]
		if at < earlier.end && (!bytes.Equal(old.Key, r.Key) || !bytes.Equal(old.Value, r.Value)) {
			return false
		}
	}
	return s.end >= earlier.end
}

// lostRecords returns the records of the checkpoint that Undo must put back. A downgrade has changed or deleted each of them, and
// there has been no other change to it since the checkpoint.
func (u *undo) lostRecords(id storage.ShardID, log metadataversion.Log) (lost []storage.Record, err error) {
	now, nowErr := readShard(u.current, id)
	before, err := readShard(u.checkpoint, id)
	if err := cmp.Or(err, nowErr); err != nil {
		return nil, err
	}
	if !now.continues(before) {
		return nil, ErrOtherLog
	}
	if err := u.checkWholeGroups(id, log, now); err != nil {
		return nil, err
	}
	for key, oldAt := range before.committed {
		old := before.byOffset[oldAt]
		at, exists := now.committed[key]
		_, isOfConsumerGroup := u.consumerGroupOf(id, log, old.Key)
		isLost := false
		switch {
		case now.hasPending[key]: // the checkpoint's record would hide the offset of an open transaction
		case exists && at < u.now.Restored[id]: // the checkpoint's record would revive a producer that a restore has fenced
		case exists:
			isLost = u.isRewritten(log, old, now.byOffset[at].Value)
		case isOfConsumerGroup: // do not restore removed members: other members may have owned their partitions since
		case u.latest != nil && u.latest.Rewrite(nil, log, old.Key, old.Value).Action == metadataversion.Delete:
			isLost = true
			u.hasOldTxns = u.hasOldTxns || log == metadataversion.TransactionsLog
		}
		if isLost {
			lost = append(lost, old)
		}
	}
	slices.SortFunc(lost, func(a, b storage.Record) int {
		return cmp.Compare(before.committed[string(a.Key)], before.committed[string(b.Key)])
	})
	return lost, nil
}

// checkWholeGroups fails if an interrupted rewrite has deleted only a part of a consumer group. The rewrite deletes the group's
// ConsumerGroupMetadata record first, so such a group has other records but not that one.
func (u *undo) checkWholeGroups(id storage.ShardID, log metadataversion.Log, now shardRecords) error {
	if u.now.Rewrite == nil || u.now.Features[metadataversion.GroupVersion.String()] != 0 {
		return nil
	}
	const ownKey = "\x00\x03" // begins the key of a ConsumerGroupMetadata
	hasOwnRecord := map[string]bool{}
	for key := range now.committed {
		if group, is := u.consumerGroupOf(id, log, []byte(key)); is {
			hasOwnRecord[group] = hasOwnRecord[group] || strings.HasPrefix(key, ownKey)
		}
	}
	for group, isWhole := range hasOwnRecord {
		if !isWhole {
			return fmt.Errorf("the downgrade has removed only some members of group %q, so kcoord must first run until it has removed all", group)
		}
	}
	return nil
}

// consumerGroupOf returns the consumer group that a record's key belongs to. It recognizes the keys of consumer groups by the
// fact that a downgrade to group.version 0 deletes them. For other keys, ok is false.
func (u *undo) consumerGroupOf(id storage.ShardID, log metadataversion.Log, key []byte) (group string, ok bool) {
	if u.classicOnly.Rewrite(nil, log, key, nil).Action != metadataversion.Delete {
		return "", false
	}
	entity, class := u.index(id, key)
	return string(entity), class != storage.Orphan
}

// isRewritten reports whether value is the result of rewriting the record old for an older version.
func (u *undo) isRewritten(log metadataversion.Log, old storage.Record, value []byte) bool {
	if bytes.Equal(old.Value, value) {
		return false
	}
	scratch := make([]byte, 0, 2*len(old.Value))
	return slices.ContainsFunc(u.possible, func(rw *metadataversion.Rewriter) bool {
		res := rw.Rewrite(scratch, log, old.Key, old.Value)
		return res.Action == metadataversion.Replace && bytes.Equal(res.Value, value)
	})
}

// writeLedger ends the undo by storing the checkpoint's version as the finalized one. If the current version is higher, it keeps
// the current version, because later records may need it.
func (u *undo) writeLedger() error {
	f, nowErr := u.now.finalized()
	before, err := u.before.finalized()
	if err := cmp.Or(err, nowErr); err != nil {
		return err
	}
	f.Version, f.Epoch = max(f.Version, before.Version), f.Epoch+1
	for feature, level := range before.Levels {
		f.Levels[feature] = max(f.Levels[feature], level)
	}
	l := u.now.with(f)
	l.Rewrite, l.Last, l.Pending = nil, u.before.Last, nil
	// The ledger is the record with the finalized version. Give the new record the timestamp of the old one, because the latest
	// timestamp in a log marks the time up to which the log is complete.
	var written time.Time
	readErr := u.current.Latest(LedgerShard, func(_ storage.Offset, r storage.Record) error {
		written = r.Time
		return nil
	})
	value, err := l.encode()
	if err := cmp.Or(err, readErr); err != nil {
		return err
	}
	return wait.Store(context.Background(), u.current.Open, LedgerShard, []storage.Record{{Key: ledgerKey, Value: value, Time: written}})
}
