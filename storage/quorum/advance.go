package quorum

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kcoord/kcoord/internal/diskspace"
)

// step gives a message to raft. Raft's only errors are about senders that it does not know, which is normal around a
// change of the membership.
func (r *Replica) step(m *pb.Message) { _ = r.raft.Step(m) }

// advance processes raft's output: it sends messages, and queues work for the disk.
func (r *Replica) advance() { r.advanceWith(true) }

// advanceAfterAck is like advance, but drops the messages with which raft only announces a new commit index. The next entry or
// heartbeat contains that index too. This halves the messages per entry. Nothing is dropped while a membership change waits to be
// applied.
func (r *Replica) advanceAfterAck() { r.advanceWith(r.log.lastChange > r.log.applied) }

func (r *Replica) advanceWith(sendsEmptyAppends bool) {
	for r.ctx.Err() == nil && r.raft.HasReady() {
		ready := r.raft.Ready()
		r.log.observe(&ready)
		r.observeState(&ready)
		for _, m := range ready.Messages {
			switch {
			case m.GetTo() == raft.LocalAppendThread:
				r.queueAppend(m, ready.MustSync)
			case m.GetTo() == raft.LocalApplyThread:
				r.queueApply(m)
			case sendsEmptyAppends || m.GetType() != pb.MsgApp || len(m.Entries) > 0:
				r.send(m)
			}
		}
	}
	if r.advanced != nil {
		close(r.advanced)
		r.advanced = nil
	}
}

// observeState reacts to changes of this node's role and term. It runs before raft's messages are sent. So a former leader gives
// up its lease before its vote for another node goes out.
func (r *Replica) observeState(ready *raft.Ready) {
	term := max(r.term, ready.HardState.GetTerm())
	if ready.SoftState == nil && term == r.term {
		return
	}
	r.term = term
	if ready.SoftState != nil {
		r.state, r.leaderID = ready.RaftState, ready.Lead
	}
	r.endLeadership()
	switch r.state {
	case raft.StateLeader:
		r.beginLeadership()
	case raft.StateCandidate:
		r.beginCandidacy()
	}
	if r.leaderID != raft.None {
		r.election.attempts = 0
	}
	r.publish()
}

// deliver passes on the messages that have waited for the disk.
func (r *Replica) deliver(responses []*pb.Message) {
	for _, m := range responses {
		if m.GetTo() == r.id {
			r.step(m)
		} else {
			r.send(m)
		}
	}
}

// receive handles a message from another node. An error is fatal.
func (r *Replica) receive(m *pb.Message, n *note) error {
	r.resignWithoutMajority() // check first, because the process may have been suspended for a long time
	switch m.GetType() {
	case pb.MsgApp, pb.MsgHeartbeat:
		return r.receiveFromLeader(m, n)
	case pb.MsgAppResp, pb.MsgHeartbeatResp:
		r.receiveFromFollower(m, n)
	case pb.MsgPreVote, pb.MsgVote:
		r.learnChange(n)
		r.receiveVoteRequest(m)
	case pb.MsgPreVoteResp, pb.MsgVoteResp:
		r.learnChange(n)
		r.receiveVote(m, n)
	case pb.MsgTimeoutNow:
		r.election.takeOver = m
		r.applies.wake.send()
	}
	return nil
}

// following holds the information that this node has received from leaders as a follower.
type following struct {
	heardAt instant
	ledAt   instant         // when this node last led; the field pause excludes its time as the leader
	pause   longestDelay    // the longest recent gap between two messages from a leader
	space   diskspace.Level // the disk usage of the leader or of a majority of the voters, whichever is worse
	// committed is the leader's commit index. cut is an index up to which all members have stored the log. Both come from the
	// latest heartbeat.
	committed, cut uint64
	// stamp is the leader's clock in the heartbeat that this node is answering. The response repeats it.
	stamp uint64
	// catchUpTo is the first commit index that this process has heard from a leader.
	catchUpTo uint64
}

func (r *Replica) receiveFromLeader(m *pb.Message, n *note) error {
	if m.GetTerm() >= r.term {
		f := &r.following
		f.pause.observe(max(f.heardAt, f.ledAt), r.now())
		f.heardAt, f.space = r.now(), diskspace.Level(n.space)
		r.promise()
		if m.GetType() == pb.MsgHeartbeat {
			f.stamp, f.committed, f.cut = n.stamp, n.committed, n.cut
			r.election.hasWrongClock = n.flags&flagWrongClock != 0
			r.setStreak(n.streak)
			if f.catchUpTo == 0 {
				f.catchUpTo = n.committed
			}
			if err := r.checkHeartbeat(m, n); err != nil {
				return err
			}
		}
	}
	// Drop new entries if there is no room for them, because entries stay in memory until they are applied. The leader sends the
	// dropped ones again after a heartbeat.
	if m.GetType() != pb.MsgApp || r.applies.backlog < r.o.maxBacklog && r.hasRoomForEntries() {
		r.step(m)
	}
	return nil
}
