package datafolder

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/cmd/internal/datafolder/backup"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
	"github.com/kcoord/kcoord/storage/raftlog"
)

// checkpointCopy names a temporary copy of the checkpoint in the data folder. Opening the original would change it.
const checkpointCopy = "checkpoint.copy"

var (
	errNoLog        = errors.New("it is missing or incomplete")
	errNoRecords    = errors.New("has no records of its quorum")
	errNoCheckpoint = errors.New("the source is the log of a node, and not the checkpoint of a downgrade")
)

// Undo is a new log in which a downgrade is undone. It is staged: Commit replaces the data folder's log with it.
type Undo struct {
	*Staged
	// Unusable says why the folder's own log cannot be kept. If Unusable is not nil, the new log is a plain copy of the
	// checkpoint.
	Unusable error
	// KeptAs is the path to which Commit moves an unusable log, or "".
	KeptAs string
	// HasOldTxns means that the undo brings back deleted transactional ids. In that case kcoord fences all producers.
	HasOldTxns bool
	// IsComplete means that the new log has all acknowledged changes. The next start is then an ordinary one.
	IsComplete bool
	// LastEntry is the last raft entry in the folder's own log. It is set only for a node of a quorum whose log is kept.
	LastEntry raftlog.Position
}

// StageUndo copies a data folder's log, and undoes a downgrade in the copy. Commit then replaces the log with the copy. StageUndo
// takes only two things from the checkpoint: the version, and the data that the downgrade has removed. So offsets, transactions
// and kcoord's private records keep their latest state, and agree with each other.
func StageUndo(folder, checkpoint string) (*Undo, error) {
	log := filepath.Join(folder, LogFolder)
	if err := pebblelog.CheckRestore(vfs.Default, checkpoint, log); errors.Is(err, storage.ErrLocked) {
		return nil, usererror.Errorf("%s or the checkpoint is in use by another process: stop the kcoord that runs on it", folder)
	} else if err != nil {
		return nil, OpenLogError(err)
	}
	u := &Undo{}
	_, err := os.Stat(filepath.Join(checkpoint, "LOCK"))
	switch {
	case err == nil:
		u.Unusable = errNoCheckpoint
	case !pebblelog.HasDatabase(vfs.Default, log):
		u.Unusable, err = errNoLog, nil
	default:
		err = u.stageOwnLog(folder, checkpoint)
	}
	if u.Unusable != nil {
		u.Staged, err = stageCheckpoint(folder, LogFolder, checkpoint)
	}
	if err != nil {
		return nil, fmt.Errorf("%s was not restored: %w", checkpoint, err)
	}
	if names, _ := os.ReadDir(log); u.Unusable != nil && len(names) > 1 { // the log's folder contains more than its lock file
		u.KeptAs = log + ".unusable-" + time.Now().UTC().Format("20060102T150405.000Z")
		u.log.KeepReplaced(u.KeptAs)
	}
	// Keep the coordinator epoch of the folder's own log. Ignore an error, because an unreadable log must not prevent the
	// restore. In that case, kcoord raises its epoch later, from the epochs of the transaction markers at the brokers.
	if st, err := raftlog.ReadState(vfs.Default, log); err == nil {
		u.epoch = max(u.epoch, st.Epoch)
	}
	return u, nil
}

func stageCheckpoint(folder, name, checkpoint string) (*Staged, error) {
	return stageAs(folder, name, func(s *Staged) error {
		_, err := s.copyLog(checkpoint)
		return err
	})
}

// stageOwnLog copies the folder's own log, undoes the downgrade in the copy, and stores the copy in u.Staged. If the folder's log
// cannot be kept, it sets u.Unusable instead. It sets neither field after a failure that is not the log's fault, such as a full
// disk.
func (u *Undo) stageOwnLog(folder, checkpoint string) error {
	old, err := stageCheckpoint(folder, checkpointCopy, checkpoint)
	if err != nil {
		return err
	}
	defer func() { _ = old.Close() }() // if Close fails, the next restore removes the copy
	log := filepath.Join(folder, LogFolder)
	u.Staged, err = stage(folder, func(s *Staged) error {
		st, err := s.copyLog(log)
		if err == nil {
			u.HasOldTxns, err = s.undoDowngrade(old)
		}
		switch {
		case err == nil:
			u.IsComplete = !u.HasOldTxns && s.log.Continue()
			u.LastEntry, s.isLatest = st.Last, st.Last.Index > 0
		case errors.Is(err, upgrade.ErrOtherLog):
			u.Unusable = err
		case errors.Is(err, errNoRecords):
			u.Unusable = errNoLog
		case isUnreadable(err):
			u.Unusable = fmt.Errorf("it is unreadable (%w)", err)
		default: // for example a full disk; fail, because falling back to the checkpoint would drop the later commits
			return usererror.Errorf("the later commits in %s cannot be kept (%w): fix that, or move this folder away to restore without them", log, err)
		}
		return err
	})
	return err
}

func isUnreadable(err error) bool {
	return pebble.IsCorruptionError(err) || errors.Is(err, storage.ErrCorrupt) || errors.Is(err, storage.ErrFormat) || errors.Is(err, os.ErrNotExist)
}

// undoDowngrade calls upgrade.Undo to undo a downgrade in s, with the data from the checkpoint.
func (s *Staged) undoDowngrade(checkpoint *Staged) (hasOldTxns bool, err error) {
	current, err := s.open()
	if err != nil {
		return false, err
	}
	defer func() { err = cmp.Or(err, current.Close()) }()
	if err := current.Export(new(backup.Contents).Add, func(int) {}); err != nil { // finds damage in any record
		return false, err
	}
	old, err := checkpoint.open()
	if err != nil {
		return false, err
	}
	defer func() { err = cmp.Or(err, old.Close()) }()
	shards, err := shardsWithNames(old)
	if err != nil {
		return false, err
	}
	return upgrade.Undo(current, old, coordinator.Index, shards)
}

func shardsWithNames(b *pebblelog.Backend) (map[storage.ShardID]metadataversion.Log, error) {
	shards := map[storage.ShardID]metadataversion.Log{}
	return shards, b.Export(func(key, value []byte) error {
		e, err := pebblelog.DecodeExported(key, value)
		switch {
		case e.IsEntity && e.Shard < coordinator.TxnShards:
			shards[e.Shard] = metadataversion.GroupLog
		case e.IsEntity:
			shards[e.Shard] = metadataversion.TransactionsLog
		}
		return err
	}, func(int) {})
}

// RestoredIsLatest reports whether two things were true of the folder's latest restore: it kept the node's own log, and the whole
// quorum was stopped for it.
func RestoredIsLatest(folder string) bool {
	meta, _ := readMeta(folder)
	return meta[latestKey] == "true"
}
