package datafolder

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/cmd/internal/datafolder/backup"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
	"github.com/kcoord/kcoord/storage/raftlog"
)

// IsFormatted reports whether a data folder belongs to a quorum. Unlike ReadMembership, it also works during a restore.
func IsFormatted(folder string) bool {
	meta, err := readMeta(folder)
	return err == nil && meta.isFormatted()
}

// Staged is a log that is ready to replace the log of a data folder. A restored backup, a restored checkpoint and a
// recovered quorum differ only in the source of this log. The data folder is locked until Close.
type Staged struct {
	Contents backup.Contents

	folder string
	log    *pebblelog.Restoration
	epoch  int32 // the highest coordinator epoch of the source

	isLatest bool // see RestoredIsLatest
}

// stage creates a staged log, and calls fill to write it. It then reads the whole staged log, so that a damaged log never
// replaces the current one.
func stage(folder string, fill func(*Staged) error) (*Staged, error) {
	return stageAs(folder, LogFolder, fill)
}

// stageAs is like stage, but the argument name chooses the subfolder of the data folder that the new log is meant for.
func stageAs(folder, name string, fill func(*Staged) error) (*Staged, error) {
	log, err := pebblelog.BeginRestore(vfs.Default, filepath.Join(folder, name))
	if err != nil {
		return nil, stageError(err)
	}
	s := &Staged{folder: folder, log: log}
	if err = fill(s); err == nil {
		err = s.readContents()
	}
	if err != nil {
		return nil, errors.Join(stageError(err), s.Close())
	}
	return s, nil
}

func stageError(err error) error {
	if pebble.IsCorruptionError(err) || errors.Is(err, storage.ErrCorrupt) && !usererror.Is(err) {
		return usererror.Errorf("the log is damaged (%w): use another node's, or run kcoord backup restore", err)
	}
	if _, ok := errors.AsType[*os.PathError](err); ok && !usererror.Is(err) {
		return dataFolderError(err)
	}
	return OpenLogError(err)
}

func (s *Staged) logOptions() pebblelog.Options {
	o := s.log.Options()
	o.IndexVersion = coordinator.IndexVersion
	return o
}

// copyLog fills the staged log with a copy of a checkpoint, or of a stopped node's log. If the source belongs to a node of a
// quorum, copyLog returns that node's state.
func (s *Staged) copyLog(from string) (st raftlog.State, err error) {
	if isReplica, err := s.log.Copy(from); err != nil || !isReplica {
		return st, err
	}
	o := raftlog.Options{Log: s.logOptions(), Checkpoints: filepath.Join(s.folder, DowngradesFolder)}
	store, err := raftlog.Open(s.log.Staged(), coordinator.Index, o)
	if err != nil {
		return st, err
	}
	if st, err = store.State(); err == nil {
		s.epoch, err = store.ApplyStored()
	}
	hasRecords, readErr := store.HasRecords()
	if err := cmp.Or(err, readErr, store.Close()); err != nil {
		return st, err
	}
	if !hasRecords {
		return st, noRecordsError(from)
	}
	return st, s.log.MarkAlone()
}

func noRecordsError(log string) error {
	return usererror.Errorf("%s %w: use another node, or run kcoord backup restore", log, errNoRecords)
}

func (s *Staged) open() (*pebblelog.Backend, error) {
	return pebblelog.Open(s.log.Staged(), coordinator.Index, s.logOptions())
}

func (s *Staged) readContents() error {
	b, err := s.open()
	if err != nil {
		return err
	}
	return cmp.Or(b.Export(s.Contents.Add, func(int) {}), b.Close())
}

// Commit replaces the data folder's log with the new log. If the folder was formatted for a quorum, its node becomes the only
// voter of a new quorum, and Commit returns the node's membership. The new quorum has a new cluster id, so this node and the
// nodes of the old quorum refuse each other.
func (s *Staged) Commit() (*Membership, error) {
	if err := keepEpoch(s.folder, s.epoch); err != nil {
		return nil, err
	}
	if err := remember(s.folder, untilKey, strconv.FormatInt(s.Contents.LatestRecord, 10)); err != nil {
		return nil, err
	}
	if s.isLatest != RestoredIsLatest(s.folder) {
		if err := remember(s.folder, latestKey, strconv.FormatBool(s.isLatest)); err != nil {
			return nil, err
		}
	}
	next, err := leaveQuorum(s.folder)
	if err != nil {
		return nil, err
	}
	err = s.log.Commit()
	if next == nil {
		return nil, stageError(err)
	}
	if err == nil {
		err = writeMembership(s.folder, *next)
	}
	if err != nil {
		return nil, usererror.Errorf("%w; the node does not start until you repeat this command", err)
	}
	return next, nil
}

// RestoredUntil returns the time up to which the most recently restored log was complete, or the zero time if that is unknown.
func RestoredUntil(folder string) time.Time {
	meta, _ := readMeta(folder)
	if ms, err := strconv.ParseInt(meta[untilKey], 10, 64); err == nil {
		return time.UnixMilli(ms)
	}
	return time.Time{}
}

// Close deletes the staged log unless it was committed, and unlocks the data folder.
func (s *Staged) Close() error { return s.log.Close() }

// leaveQuorum marks a quorum node's folder as being restored, and returns the node's new membership. The mark keeps the node from
// starting until that membership is written. Without the mark, a crash could leave the node with its old identity, but without
// its vote and its acknowledged entries.
func leaveQuorum(folder string) (*Membership, error) {
	meta, err := readMeta(folder)
	if err != nil || !meta.isFormatted() {
		return nil, err
	}
	old, err := parseMembership(meta)
	if err != nil {
		return nil, usererror.Errorf("%s is damaged: %w: restore another node", filepath.Join(folder, metaFile), err)
	}
	meta[restoreKey] = "unfinished"
	if err := meta.write(folder); err != nil {
		return nil, err
	}
	return newQuorum(old.NodeID), nil
}

func newQuorum(node int32) *Membership {
	return &Membership{ClusterID: FormatUUID(RandomUUID()), NodeID: node, DirectoryID: RandomUUID(), Standalone: true}
}

// keepEpoch stores a coordinator epoch in epochFile, unless the file already has an equal or higher one.
func keepEpoch(folder string, epoch int32) error {
	if epoch <= StoredEpoch(folder) {
		return nil
	}
	return writeDurably(filepath.Join(folder, epochFile), formatNumber(int(epoch)))
}

// StoredEpoch returns the coordinator epoch in a data folder's epochFile, or 0. The log of a quorum may have a higher epoch.
func StoredEpoch(folder string) int32 {
	text, _ := readNumber(filepath.Join(folder, epochFile))
	stored, _ := strconv.ParseInt(text, 10, 32)
	return int32(stored)
}
