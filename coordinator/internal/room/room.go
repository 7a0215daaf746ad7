// Package room decides which requests kcoord refuses when the disk is full. The other requests write little, end something that
// has begun, or free space. They use the disk's reserved space.
//
// If the disk is so full that writes block, one write would hold up all replies of its shard, including those about the broker's
// groups and transactional ids. So kcoord then refuses every request that writes, if its sender can repeat it.
package room

import (
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/setaside"
	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/coordinator/shard"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// refusedFrom returns the level of disk shortage from which a request is refused.
func refusedFrom(req any, isOngoing func(id string) bool) diskspace.Level {
	switch r := req.(type) {
	case group.Commit:
		// The Java consumer commits before it gives up its partitions. If that commit were refused, the group could not finish
		// moving back to the broker.
		if isOngoing(r.Group) {
			return diskspace.Scarce
		}
		return diskspace.Full
	case txn.Init:
		return diskspace.Full
	case txn.AddPartitions, txn.AddOffsets, txn.AddImplicit, txn.BeginOffsets:
		// An open transaction may add partitions and offsets until the disk is even fuller. If kcoord refused such a request, the
		// Java producer would retry it, and could not abort meanwhile. So its transaction would time out, and the producer would
		// be fenced.
		if id, _ := r.(txn.Request).Entity(); isOngoing(id) {
			return diskspace.Scarce
		}
		return diskspace.Full
	case group.TxnCommit: // a transactional offset commit always belongs to an open transaction
		return diskspace.Scarce
	case group.SetOffsets:
		origin := history.OriginOf(history.Reset, r.By != history.Actor{}, r.Detail)
		if origin != history.NewerAtBroker { // a restored group cannot be read or deleted until its NewerAtBroker offsets are written, so refuse those last
			return diskspace.Full
		}
		return diskspace.Blocked
	case machine.Rewrite:
		if len(r.Records) > 0 {
			return diskspace.Full
		}
	case group.Join:
		if r.MemberID == "" {
			return diskspace.Scarce
		}
		return diskspace.Blocked
	case group.ConsumerHeartbeat:
		if r.MemberEpoch == 0 {
			return diskspace.Scarce
		} else if r.MemberEpoch < 0 {
			return diskspace.Blocked
		}
	case group.Sync, group.Leave, group.ResolveRegex, group.Assigned, group.Delete, group.DeleteOffsets,
		setaside.Remove, setaside.PutBack, setaside.Expire, group.EndRefusals,
		membercheck.Guard, group.GuardedCommit,
		group.Drain, group.Marker, txn.End, txn.ForceEnd, txn.RetireID, txn.MarkersDone, txn.PartitionsDeleted, txn.NoteDoubt, txn.Looked,
		ownership.Write:
		return diskspace.Blocked
	case ownership.Log:
		if r.IsFirst {
			return diskspace.Blocked
		}
	case history.Put:
		if len(r.Records) > 0 {
			return diskspace.Blocked
		}
	}
	return diskspace.Never
}

// For returns a function for shard.Options.Check that refuses requests when the disk is too full. The disk may be nil. isOngoing
// reports whether a group is moving between kcoord and the broker, or whether a transactional id has an open transaction.
func For[Req any](disk *diskspace.Disk, isOngoing func(id string) bool) func(Req) error {
	return func(req Req) error {
		if level := disk.Level(); level >= diskspace.Full && level >= refusedFrom(req, isOngoing) {
			return fullError{level}
		}
		return nil
	}
}

// Check fails if the disk is full. The disk may be nil.
func Check(disk *diskspace.Disk) error { return checkBelow(disk, diskspace.Full) }

// CheckReserve is like Check, for work that may use the disk's reserved space. It fails only if writes would block.
func CheckReserve(disk *diskspace.Disk) error { return checkBelow(disk, diskspace.Blocked) }

func checkBelow(disk *diskspace.Disk, limit diskspace.Level) error {
	if level := disk.Level(); level >= limit {
		return fullError{level}
	}
	return nil
}

// Checkpoints returns a version of save that fails if the disk is full. The function save takes the checkpoint for a downgrade. A
// checkpoint's hard links would keep deletions from freeing space. Both arguments may be nil.
func Checkpoints(disk *diskspace.Disk, save func(dir string) (int64, error)) func(string) (int64, error) {
	if save == nil {
		return nil
	}
	return func(dir string) (int64, error) {
		if err := Check(disk); err != nil {
			return 0, err
		}
		return save(dir)
	}
}

// Prepare runs before a request reaches its shard, and may wait. Before a commit, it measures a full disk again, so that the
// commit can use space that was just freed. Before a deletion, it waits if the disk needs deletions to slow down.
func Prepare(disk *diskspace.Disk, req group.Request) {
	switch req.(type) {
	case group.Commit:
		disk.UpdateIfFull()
	case group.Delete, group.DeleteOffsets:
		disk.PaceDeletion()
	}
}

// fullError is sent to clients as COORDINATOR_LOAD_IN_PROGRESS. After any other retriable error, clients would leave their
// coordinator, and so miss heartbeats.
type fullError struct{ level diskspace.Level }

func (e fullError) Error() string {
	if e.level >= diskspace.Blocked {
		return "kcoord's disk is full, and its reserve is used up: free some space or inodes there"
	}
	return "kcoord's disk is full: free some space there, or delete groups that you no longer need"
}

func (fullError) Unwrap() error { return shard.ErrLoading }
