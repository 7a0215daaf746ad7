package quorum

import (
	"cmp"
	"context"
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

const anyNode = -1

const wasRequested = "a handover was requested"

// Transfer hands the leadership to a voter and waits until that voter leads. With the node id -1, it chooses the fittest
// voter.
func (r *Replica) Transfer(ctx context.Context, node int32) error {
	r.mu.Lock()
	defer r.unlock()
	l, err := r.checkLeader()
	if err != nil || node == r.self.Node {
		return err
	}
	if node != anyNode {
		id, ok := r.members.voterWithNode(node)
		if !ok {
			return fmt.Errorf("%w: node %d is not a voter", ErrVoterNotFound, node)
		}
		if err := cmp.Or(l.checkClock(id), r.checkFound(node)); err != nil {
			return err
		}
	}
	return r.transfer(ctx, l, node, wasRequested)
}

// Retire hands over the leadership if this node leads, and keeps the node from being elected again. The node still
// follows and votes. If no other voter can take over, the node leads until Close.
func (r *Replica) Retire(ctx context.Context) error {
	r.mu.Lock()
	defer r.unlock()
	wasRetired := r.isRetired
	r.isRetired = true
	if wasRetired || r.leading == nil || len(r.members.Voters) == 1 && r.members.isVoter(r.id) {
		return nil
	}
	return r.transfer(ctx, r.leading, anyNode, wasRequested)
}

// transfer hands the leadership to a successor. It delays proposals until the successor has the whole log. If no successor
// catches up, this node stays the leader in the same term.
func (r *Replica) transfer(ctx context.Context, l *leadership, node int32, reason string) error {
	resume := r.drain(ctx, node)
	defer resume()
	ctx, cancel := context.WithTimeout(ctx, r.o.RequestTimeout)
	defer cancel()
	if err := r.await(ctx, func() bool { return !l.isHandingOver }); err != nil {
		return err
	}
	l.isHandingOver = true
	defer r.releaseProposals(l)
	if r.leading == l && r.members.isVoter(r.id) {
		_ = r.raft.Propose(nil) // the successor must acknowledge this entry, which shows that it is still running
		r.advance()
	}
	var to uint64
	err := r.await(ctx, func() bool {
		if r.leading != l {
			return true
		}
		var isPossible bool
		to, isPossible = r.successor(l, node)
		return !isPossible || to != 0 && r.log.applied == r.log.last
	})
	switch {
	case r.leading != l:
		return ErrNotLeader
	case err != nil || to == 0:
		return fmt.Errorf("%w: the next leader must be a voter that is running and has caught up, and whose disk is not full", ErrTimedOut)
	}
	r.handOver(to, reason)
	if err := r.awaitNextLeader(ctx); err != nil {
		return err
	}
	if r.leaderID != to && node != anyNode {
		return fmt.Errorf("%w: node %d did not win the election", ErrTimedOut, node)
	}
	return nil
}

// awaitNextLeader waits until this node has stored an entry that the next leader has appended.
func (r *Replica) awaitNextLeader(ctx context.Context) error {
	return r.await(ctx, func() bool { return r.leaderID != raft.None && r.log.termOf(r.log.durable()) == r.term })
}

func (r *Replica) releaseProposals(l *leadership) {
	held := l.held
	l.isHandingOver, l.held = false, nil
	for _, data := range held {
		r.propose(l, data)
	}
}

// successor returns the raft id of a voter that can lead and has the whole log, or 0. It considers the voter with the given node
// id or, for anyNode, the voters for which isFittest is true. The result isPossible reports whether one of these voters can lead,
// even if it must catch up first.
func (r *Replica) successor(l *leadership, node int32) (to uint64, isPossible bool) {
	for _, id := range r.members.Voters {
		if !l.canTakeOver(id) {
			continue
		}
		if isWanted := r.members.Members[id].Node == node || (node == anyNode && l.isFittest(id)); !isWanted {
			continue
		}
		f := l.followers[id]
		isPossible = true
		if f.match == r.log.last && (to == 0 || f.heardAt > l.followers[to].heardAt) {
			to = id
		}
	}
	return to, isPossible
}

// handOver ends the term and asks a voter to start an election at once. The leader's lease relies on the voters' promises not to
// vote, but voters ignore those promises in this election. So the lease must end first, and must not resume if the election is
// late.
func (r *Replica) handOver(to uint64, reason string) {
	term := r.term
	if d := r.leading.yieldsFor; d != nil {
		r.extendStreak(d)
	}
	r.raft.Tick() // sends a heartbeat with the commit index and the counts of recent handovers
	r.advance()
	r.resign(reason)
	r.send(&pb.Message{Type: pb.MsgTimeoutNow.Enum(), From: new(r.id), To: new(to), Term: new(term)})
}
