package quorum

import (
	"errors"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

var errDiverged = errors.New("this node's log contradicts the leader's, so one of them may run on an old copy of its data folder: keep all folders; " +
	"if the leader runs on the copy, stop it, and start this node again; otherwise rename this node's folder, and follow " +
	"https://github.com/kcoord/kcoord/blob/main/docs/operate/quorum.md#replace-a-disk")

// ErrLedOnOldCopy is passed to Options.Fatal if this node has committed entries as the leader while its log was incomplete. The
// caller must not open the log again, because the quorum would overwrite the entries that this node has committed.
var ErrLedOnOldCopy = errors.New("this node has led although it lacked some of the quorum's data, probably on an old copy of its folder")

// recovery is the state of a node that has lost entries which it had acknowledged. See doc.go.
type recovery struct {
	isActive bool
	// until is the index that this node must apply to end its recovery: the last index of the leader's log, from a heartbeat
	// after the loss. It is 0 until the node has heard from a leader.
	until uint64
	// lacksMatch means that this node has lost an entry: the current heartbeat says that the node has acknowledged the entry, but
	// its log does not have it.
	lacksMatch bool
	// hasLed means that this process has committed entries as a leader.
	hasLed bool
	// votes has the latest vote that each node has granted to this one.
	votes map[uint64]grantedVote
}

type grantedVote struct {
	*pb.Message
	isRecovering bool // the node that granted the vote has lost log entries
}

// beginRecovery records that this node has lost log entries. It fails if this process has already committed entries as the
// leader, because it did so with an incomplete log.
func (r *Replica) beginRecovery() error {
	if r.recovery.hasLed {
		return ErrLedOnOldCopy
	}
	if r.recovery.isActive {
		return nil
	}
	r.o.Logger.Warn().Msg("this node has lost log entries that it once had, because its data folder was emptied or is from a backup: " +
		"it cannot lead until it has caught up")
	r.setRecovering(true)
	if r.leading != nil {
		r.resign("it has lost log entries")
	} else if r.state == raft.StateCandidate { // raise the term, so that raft discards the votes that it has counted or queued
		r.step(&pb.Message{Type: pb.MsgForgetLeader.Enum(), Term: new(r.term + 1)})
	}
	return nil
}

func (r *Replica) setRecovering(isActive bool) {
	r.recovery.isActive, r.recovery.until, r.appends.vote.Recovering = isActive, 0, isActive
	r.appends.add(write{vote: r.appends.vote})
}

// checkHeartbeat checks that the log still contains the last entry that this node has acknowledged to the leader. Raft trusts the
// commit index of a heartbeat. So if that entry were missing, raft would panic or commit the wrong entries.
func (r *Replica) checkHeartbeat(m *pb.Message, n *note) error {
	c := &r.recovery
	term := r.log.termOf(n.match)
	isComparable := term != 0 && n.matchTerm != 0
	differs := isComparable && term != n.matchTerm
	if differs && n.match <= r.log.applied {
		return errDiverged
	}
	if c.lacksMatch = differs || n.match > r.log.durable(); c.lacksMatch || !isComparable {
		m.Commit = nil
	}
	if c.lacksMatch {
		return r.beginRecovery()
	}
	if c.isActive && (c.until == 0 || n.last < c.until) {
		c.until = n.last
	}
	if c.isActive && r.log.applied >= c.until {
		r.o.Logger.Info().Msg("this node has fetched the log entries that it had lost")
		r.setRecovering(false)
	}
	return nil
}

// resetProgress makes the leader forget what a follower has acknowledged. Raft forgets this only in a new term. So the leader
// resigns, and then starts an election with itself as the candidate.
func (r *Replica) resetProgress() {
	r.resign("a follower has lost log entries, and can only catch up in a new term")
	r.election.takeOver = &pb.Message{Type: pb.MsgTimeoutNow.Enum(), From: new(r.id), Term: new(r.term)}
	r.applies.wake.send()
}

// trustedVotes records a granted vote, and returns the votes that may be counted now.
//
// A node is recovering if it has lost log entries and has not caught up yet. If this node or the sender is recovering, the vote
// counts only when two conditions hold. First, all voters have voted for this node, which proves that none has a newer log.
// Second, at least one voter is not recovering.
func (r *Replica) trustedVotes(m *pb.Message, n *note) []*pb.Message {
	c := &r.recovery
	if c.votes == nil {
		c.votes = map[uint64]grantedVote{}
	}
	c.votes[m.GetFrom()] = grantedVote{m, n.flags&flagRecovering != 0}
	var all []*pb.Message
	hasIntactLog := !c.isActive
	for _, id := range slices.Concat(r.members.Voters, r.members.Outgoing) {
		switch v := c.votes[id]; {
		case id == r.id:
		case v.GetType() == m.GetType() && v.GetTerm() == m.GetTerm():
			all, hasIntactLog = append(all, v.Message), hasIntactLog || !v.isRecovering
		case c.isActive || n.flags&flagRecovering != 0:
			r.warn("the election needs all voters", errors.New("a voter has lost log entries, and a missing voter may have the only copy"))
			return nil
		default:
			return []*pb.Message{m}
		}
	}
	if !hasIntactLog {
		return nil
	}
	return all
}
