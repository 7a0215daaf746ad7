package datafolder

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/internal/usererror"
	"github.com/kcoord/kcoord/storage/pebblelog"
	"github.com/kcoord/kcoord/storage/raftlog"
)

// IsFormatted reports whether a data folder belongs to a quorum. Unlike ReadMembership, it also works during a restore.
func IsFormatted(folder string) bool {
	meta, err := readMeta(folder)
	return err == nil && meta.isFormatted()
}

// Restore replaces the log of a data folder with a checkpoint. A formatted folder becomes the only voter of a new quorum,
// and Restore returns its membership. The quorum has a new cluster id, so the nodes of the old one refuse it.
func Restore(folder, checkpoint string) (*Membership, error) {
	log := filepath.Join(folder, LogFolder)
	if err := pebblelog.CheckRestore(vfs.Default, checkpoint, log); err != nil {
		return nil, OpenLogError(err)
	}
	next, err := leaveQuorum(folder)
	if err != nil {
		return nil, err
	}
	if err := pebblelog.Restore(vfs.Default, checkpoint, log); err != nil {
		if next != nil {
			return nil, usererror.Errorf("%w; the node does not start until you repeat the restore", err)
		}
		return nil, OpenLogError(err)
	}
	if next != nil {
		err = writeMembership(folder, *next)
	}
	return next, err
}

// leaveQuorum keeps a formatted folder from starting until its next membership is written, and returns that membership.
// Otherwise a crash could leave a node with its old identity, but without its vote and its acknowledged entries.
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
	return &Membership{ClusterID: FormatUUID(RandomUUID()), NodeID: old.NodeID, DirectoryID: RandomUUID(), Standalone: true}, keepEpoch(folder)
}

// keepEpoch copies the quorum's coordinator epoch to epochFile, because it may be ahead of this node's clock.
func keepEpoch(folder string) error {
	file := filepath.Join(folder, epochFile)
	text, _ := os.ReadFile(file)
	stored, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	// An unreadable log must not prevent its restore. The clock then decides the next epoch.
	if st, err := raftlog.ReadState(vfs.Default, filepath.Join(folder, LogFolder)); err == nil && int(st.Epoch) > stored {
		return writeDurably(file, strconv.Itoa(int(st.Epoch))+"\n")
	}
	return nil
}
