package quorum

import (
	"encoding/json"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// applyBatch is the most MsgStorageApply messages from raft that a follower collects before it starts to apply them. Batching
// saves wake-ups, and no client waits for a follower to apply. A smaller batch is applied at the next tick.
const applyBatch = 16

// applyQueue has raft's MsgStorageApply messages. Their entries are committed, and durable on this node.
type applyQueue struct {
	messages []*pb.Message
	// backlog is the size of the queued entries, and of those that are being applied.
	backlog int64
	// busySince is when the node began to apply the current messages, or 0.
	busySince instant
	wake      signal
}

func (q *applyQueue) isIdle() bool { return q.busySince == 0 && len(q.messages) == 0 }

func (r *Replica) queueApply(m *pb.Message) {
	q := &r.applies
	q.messages = append(q.messages, m)
	for _, e := range m.Entries {
		q.backlog += entrySize(e)
	}
	isFull := len(q.messages) >= applyBatch || q.backlog >= r.o.maxBacklog/4
	if r.leading != nil || isFull || r.log.lastChange > r.log.applied || r.election.takeOver != nil {
		q.wake.send()
	}
}

func (r *Replica) applyLoop() {
	q := &r.applies
	var messages []*pb.Message
	for wait(r.ctx, q.wake) {
		r.mu.Lock()
		messages, q.messages, q.busySince = q.messages, messages[:0], r.now()
		r.mu.Unlock()
		if err := r.apply(messages); err != nil {
			r.fail(err)
			return
		}
		clear(messages)
	}
}

func (r *Replica) apply(messages []*pb.Message) error {
	if r.o.beforeApply != nil {
		r.o.beforeApply()
	}
	var size int64
	for _, m := range messages {
		for _, e := range m.Entries {
			if err := r.applyEntry(e); err != nil {
				return err
			}
			size += entrySize(e)
		}
	}
	r.mu.Lock()
	defer r.unlock()
	for _, m := range messages {
		r.log.applied = m.Entries[len(m.Entries)-1].GetIndex()
		r.deliver(m.Responses)
	}
	r.log.retained += size
	r.applies.backlog -= size
	r.advance()
	if l := r.leading; l != nil {
		r.leadAfterApply(l)
	}
	r.takeOver()
	through, err := r.truncate()
	if err == nil && through.Index > 0 {
		r.unlock()
		err = r.o.Log.Truncate(through)
		r.mu.Lock()
	}
	r.applies.busySince = 0
	return err
}

func (r *Replica) applyEntry(e *pb.Entry) error {
	if e.GetType() == pb.EntryNormal {
		return r.o.Log.Apply(position(e), e.Data, nil)
	}
	stored, err := r.applyChange(e)
	if err != nil {
		return fmt.Errorf("apply the members in entry %d: %w", e.GetIndex(), err)
	}
	return r.o.Log.Apply(position(e), nil, stored)
}

// applyChange puts a change of the membership into effect, and returns the membership in its stored form.
func (r *Replica) applyChange(e *pb.Entry) ([]byte, error) {
	var change pb.ConfChangeV2
	if err := proto.Unmarshal(e.Data, &change); err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.unlock()
	var next membership
	if change.LeaveJoint() {
		next.roster = r.members.roster
	} else if err := json.Unmarshal(change.Context, &next.roster); err != nil {
		return nil, err
	}
	c := r.raft.ApplyConfChange(&change)
	next.Voters, next.Observers, next.Outgoing, next.Demoted = c.Voters, c.Learners, c.VotersOutgoing, c.LearnersNext
	r.setMembers(next)
	return json.Marshal(next)
}

func (r *Replica) setMembers(next membership) {
	previous := r.members
	r.members = next
	for id := range previous.Members {
		if _, ok := next.Members[id]; !ok {
			r.forgetPeer(id)
		}
	}
	for id, m := range next.Members {
		if !m.equal(previous.Members[id]) {
			r.peer(id).isNewer = false
		}
	}
	if !slices.Equal(previous.Voters, next.Voters) {
		var nodes []int32
		for _, id := range next.Voters {
			nodes = append(nodes, next.Members[id].Node)
		}
		slices.Sort(nodes)
		r.o.Logger.Info().Ints32("voters", nodes).Msg("the voters of the quorum have changed")
	}
	if l := r.leading; l != nil {
		r.trackMembers(l)
	}
	r.publish()
}
