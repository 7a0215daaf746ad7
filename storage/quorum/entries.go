package quorum

import (
	"math"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/raftlog"
)

// entryLog is raft's view of the log: a copy in memory of all durable entries, so raft never waits for the disk.
type entryLog struct {
	*raft.MemoryStorage
	// last is the index of the last entry, even if that is not durable yet. lastChange is the index of the latest entry that
	// changes the membership.
	last, lastChange, committed, applied uint64
	// retained is the size in bytes of the applied entries that the log still has. The next truncation is tried when retained
	// reaches truncateAt.
	retained, truncateAt int64
}

// entrySize returns roughly the memory that an entry needs.
func entrySize(e *pb.Entry) int64 { return int64(len(e.Data)) + 150 }

func position(e *pb.Entry) raftlog.Position {
	return raftlog.Position{Term: storage.Term(e.GetTerm()), Index: e.GetIndex()}
}

// load reads the log from the disk. At the first start, it bootstraps the log.
func (r *Replica) load() error {
	st, err := r.o.Log.State()
	if err == nil && st.Last.Index == 0 {
		if err = bootstrap(&r.o, r.id); err == nil {
			st, err = r.o.Log.State()
		}
	}
	if err != nil {
		return err
	}
	r.term, r.appends.vote = uint64(st.Vote.Term), st.Vote
	r.recovery.isActive = st.Vote.Recovering
	r.log = entryLog{MemoryStorage: raft.NewMemoryStorage(), last: st.Last.Index, committed: st.Vote.Commit, applied: st.Applied.Index}
	err = r.log.SetHardState(&pb.HardState{Term: new(r.term), Vote: new(st.Vote.For), Commit: new(st.Vote.Commit)})
	if err != nil || st.Last.Index == 0 {
		return err
	}
	var start *pb.Snapshot
	if start, r.members, err = raftSnapshot(st.Truncated, st.Membership); err != nil {
		return err
	}
	if err := r.log.ApplySnapshot(start); err != nil {
		return err
	}
	stored, err := r.o.Log.Entries(st.Truncated.Index+1, st.Last.Index+1, math.MaxUint64)
	if err != nil {
		return err
	}
	entries := make([]*pb.Entry, len(stored))
	for i, e := range stored {
		entries[i] = &pb.Entry{Term: new(uint64(e.Term)), Index: new(e.Index), Type: pb.EntryType(e.Type).Enum(), Data: e.Data}
		if e.Index <= r.log.applied {
			r.log.retained += entrySize(entries[i])
		} else if entries[i].GetType() != pb.EntryNormal {
			r.log.lastChange = e.Index
		}
	}
	return r.log.Append(entries)
}

// Snapshot returns a placeholder that has only the position of the last applied entry. The leader takes the real snapshot just
// before sending it, at that position or a later one.
func (l *entryLog) Snapshot() (*pb.Snapshot, error) {
	return &pb.Snapshot{Metadata: &pb.SnapshotMetadata{Index: new(l.applied), Term: new(l.termOf(l.applied))}}, nil
}

// termOf returns the term of a durable entry, or 0 if the log does not have the entry.
func (l *entryLog) termOf(index uint64) uint64 {
	term, _ := l.Term(index)
	return term
}

// durable returns the index of the last durable entry.
func (l *entryLog) durable() uint64 {
	index, _ := l.LastIndex()
	return index
}

func (l *entryLog) observe(ready *raft.Ready) {
	l.committed = max(l.committed, ready.HardState.GetCommit())
	if !raft.IsEmptySnap(ready.Snapshot) {
		l.last, l.lastChange = ready.Snapshot.GetMetadata().GetIndex(), 0
	}
	for _, e := range ready.Entries {
		l.last = e.GetIndex()
		if e.GetType() != pb.EntryNormal || l.lastChange > l.last {
			l.lastChange = l.last
		}
	}
}

// truncate drops the applied entries that all members have stored. It drops further applied entries while their total size
// exceeds Options.RetainBytes. It returns the position of the last dropped entry, or zero. Dropping entries early saves work,
// because pebble then never writes them to a table.
func (r *Replica) truncate() (through raftlog.Position, err error) {
	l := &r.log
	first, _ := l.FirstIndex()
	if l.retained < l.truncateAt || first > l.applied || r.snapshots.installing != nil {
		return through, nil
	}
	cut, needed := r.following.cut, uint64(math.MaxUint64)
	if r.leading != nil {
		cut, needed = r.cut(r.leading), r.neededAfterSnapshots()
	}
	entries, err := l.Entries(first, l.applied+1, math.MaxUint64)
	for _, e := range entries {
		limit := r.o.RetainBytes
		if e.GetIndex() > needed {
			limit *= snapshotRetainFactor
		}
		if e.GetIndex() > cut && l.retained <= limit {
			break
		}
		l.retained -= entrySize(e)
		through = position(e)
	}
	l.truncateAt = l.retained + max(r.o.RetainBytes/64, l.retained/8)
	if through.Index == 0 {
		return through, err
	}
	return through, l.Compact(through.Index)
}
