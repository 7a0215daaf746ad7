package quorum

import (
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/raftlog"
)

// appendQueue has the writes that need a sync, in order.
type appendQueue struct {
	writes []write
	vote   raftlog.Vote // the latest vote, which may not be durable yet
	// busySince is when the disk began the current writes, or 0.
	busySince instant
	syncs     syncTimes
	wake      signal
}

// write is work for the disk. All of its parts are optional.
type write struct {
	snapshot *incomingSnapshot
	vote     raftlog.Vote // set if there is a snapshot or an entry
	entries  []*pb.Entry
	// responses are delivered when this write and all earlier ones are durable.
	responses []*pb.Message
}

func (w write) needsSync() bool { return w.vote != raftlog.Vote{} }

func (q *appendQueue) isIdle() bool { return q.busySince == 0 && len(q.writes) == 0 }

func (q *appendQueue) add(w write) {
	q.writes = append(q.writes, w)
	q.wake.send()
}

// queueAppend handles raft's MsgStorageAppend. If only the commit index has changed, it writes nothing, and the index is stored
// with the next entry. So whenever a node has a membership change on disk, its stored commit index covers the previous membership
// change.
func (r *Replica) queueAppend(m *pb.Message, mustSync bool) {
	q := &r.appends
	if m.Term != nil {
		q.vote = raftlog.Vote{Term: storage.Term(m.GetTerm()), For: m.GetVote(), Commit: m.GetCommit(), Recovering: r.recovery.isActive}
	}
	switch {
	case m.Snapshot != nil:
		r.snapshots.installing.isAccepted = true
		r.setMembers(r.snapshots.installing.members)
		q.add(write{snapshot: r.snapshots.installing, vote: q.vote, entries: m.Entries, responses: m.Responses})
	case mustSync:
		q.add(write{vote: q.vote, entries: m.Entries, responses: m.Responses})
	default:
		r.deliverWhenDurable(m.Responses...)
	}
}

// deliverWhenDurable delivers messages after all queued writes.
func (r *Replica) deliverWhenDurable(messages ...*pb.Message) {
	if r.appends.isIdle() {
		r.deliver(messages)
	} else if len(messages) > 0 {
		r.appends.add(write{responses: messages})
	}
}

func (r *Replica) appendLoop() {
	q := &r.appends
	var writes []write
	for wait(r.ctx, q.wake) {
		r.mu.Lock()
		writes, q.writes, q.busySince = q.writes, writes[:0], r.now()
		r.mu.Unlock()
		err := r.store(writes)
		if err == nil {
			err = r.completeWrites(writes)
		}
		if err != nil {
			r.fail(fmt.Errorf("write the log: %w", err))
			return
		}
		clear(writes)
	}
}

// store makes writes durable. Their entries share one sync.
func (r *Replica) store(writes []write) error {
	lastAppend := len(writes) - 1
	for lastAppend >= 0 && !writes[lastAppend].needsSync() {
		lastAppend--
	}
	if lastAppend >= 0 && r.o.beforeSync != nil {
		r.o.beforeSync()
	}
	for i, w := range writes {
		var err error
		if w.snapshot != nil {
			err = r.o.Log.Install(w.snapshot.staged, w.vote)
		}
		if err == nil && w.needsSync() {
			entries := make([]raftlog.Entry, len(w.entries))
			for i, e := range w.entries {
				entries[i] = raftlog.Entry{Position: position(e), Type: uint8(e.GetType()), Data: e.Data}
			}
			err = r.o.Log.Append(w.vote, entries, i == lastAppend)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// completeWrites tells raft and the other nodes that writes are durable.
func (r *Replica) completeWrites(writes []write) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.ContainsFunc(writes, write.needsSync) {
		r.appends.syncs.add(r.now() - r.appends.busySince)
	}
	for i, w := range writes {
		if w.snapshot != nil {
			if err := r.completeInstall(w.snapshot); err != nil {
				return err
			}
		}
		if err := r.log.Append(w.entries); err != nil {
			return err
		}
		if i+1 < len(writes) && supersedesAck(writes[i+1].responses, w.responses) {
			w.responses = w.responses[1:]
		}
		r.deliver(w.responses)
	}
	r.appends.busySince = 0
	r.advanceAfterAck()
	return nil
}

// supersedesAck compares the first messages of two lists. It reports whether the later message makes the earlier one redundant.
// That is possible only if both are acknowledgements of appended entries.
func supersedesAck(later, earlier []*pb.Message) bool {
	return len(later) > 0 && len(earlier) > 0 && isAck(later[0]) && isAck(earlier[0]) && later[0].GetTo() == earlier[0].GetTo() &&
		later[0].GetTerm() == earlier[0].GetTerm() && later[0].GetIndex() >= earlier[0].GetIndex()
}

func isAck(m *pb.Message) bool { return m.GetType() == pb.MsgAppResp && !m.GetReject() }
