package quorum

import (
	"math/rand/v2"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// maxPromise limits how long the leader's lease may rely on a node's promise not to vote. A node that restarts has forgotten its
// last promise, and its settings may have changed. So it waits for maxPromise before it votes. No release may lower the value.
const maxPromise = 500 * time.Millisecond

// transferVote is the value of the field Context in the vote requests that raft sends after a handover of the leadership.
const transferVote = "CampaignTransfer"

// election holds this node's election deadlines and related state. Raft's own timeouts are not used for elections, because they
// count ticks, which can be late or come in bursts.
type election struct {
	// promisedUntil is the time before which this node votes for no one, not even for itself. campaignAt is when it starts an
	// election.
	promisedUntil, campaignAt instant
	// attempts counts the elections that this node has started since it last knew a leader. total counts those since the node
	// started.
	attempts, total uint64
	// takeOver is the leader's request that this node start an election. The request waits here until this node has applied all
	// committed entries.
	takeOver *pb.Message
	// hasWrongClock means that the latest leader has found this node's wall clock to be wrong.
	hasWrongClock bool
	streak        streak
	// hasYielded means that this node has recently handed the leadership to a fitter node. It is cleared when streak, which
	// counts such handovers, returns to zero.
	hasYielded bool
}

func (r *Replica) delayFirstElection() {
	if len(r.members.Members) != 1 {
		r.election.promisedUntil = r.now() + maxPromise
		r.election.campaignAt = r.election.promisedUntil + rand.N(r.o.ElectionTimeout)
	}
}

// promise keeps this node from voting and from campaigning for the next Options.FetchTimeout.
func (r *Replica) promise() {
	e := &r.election
	e.promisedUntil = max(e.promisedUntil, r.now()+r.o.FetchTimeout)
	e.campaignAt = e.promisedUntil + rand.N(r.o.ElectionTimeout)
	if e.hasWrongClock {
		e.campaignAt += 2 * r.o.ElectionTimeout // let another node win
	}
}

// delayElection leaves time for an election to finish. The time grows if elections fail, because disks may be slow.
func (r *Replica) delayElection() {
	e := &r.election
	delay := r.o.ElectionTimeout << min(e.attempts/2, 4)
	e.campaignAt = max(e.promisedUntil, r.now()+delay) + rand.N(delay)
}

func (r *Replica) beginCandidacy() {
	r.election.attempts++
	r.election.total++
	r.delayElection()
}

func (r *Replica) timerLoop() {
	timer := time.NewTimer(0)
	for wait(r.ctx, timer.C) {
		r.mu.Lock()
		timer.Reset(r.tick())
		r.unlock()
	}
}

// tick does the work that depends on time, and returns the delay until the next call.
func (r *Replica) tick() time.Duration {
	r.resignWithoutMajority()
	if l := r.leading; l != nil {
		r.following.ledAt = r.now()
		r.tickLeader(l)
		return r.o.heartbeat()
	}
	if len(r.applies.messages) > 0 {
		r.applies.wake.send()
	}
	if r.now() >= r.election.campaignAt {
		if r.awaitsSlowLeader(r.election.campaignAt) {
			return r.o.heartbeat()
		}
		r.delayElection()
		_ = r.raft.ForgetLeader()
		if r.mayLead() && r.mayElect(r.log.last) && r.appends.isIdle() {
			clear(r.recovery.votes)
			_ = r.raft.Campaign()
		}
	}
	return min(r.o.heartbeat(), r.election.campaignAt-r.now())
}

func (r *Replica) mayLead() bool {
	// A node that has lost log entries and is still recovering may lead only with the votes of other nodes (see trustedVotes). So
	// it must not lead as the sole voter.
	needsVotes := len(r.members.Voters) > 1 || r.members.isJoint()
	return r.members.hasVote(r.id) && !r.isRetired && (needsVotes || !r.recovery.isActive)
}

// takeOver starts an election if the leader has asked this node to take over. It waits until all committed entries are applied,
// because raft does not campaign while a membership change is unapplied.
func (r *Replica) takeOver() {
	if m := r.election.takeOver; m != nil && r.log.applied >= r.log.committed {
		r.election.takeOver = nil
		if r.mayLead() {
			r.step(m)
		}
	}
}

// learnChange commits a pending membership change if another node has applied it. Normally raft learns of a commit only from a
// leader, but nodes that disagree about the voters may never elect one. For example, a new voter that still considers itself an
// observer does not campaign. If it has the longest log, it also refuses to vote for the others.
func (r *Replica) learnChange(n *note) {
	isNews := r.log.committed < r.log.lastChange && r.log.lastChange <= n.applied
	hasEntry := r.appends.isIdle() && n.appliedTerm != 0 && r.log.termOf(n.applied) == n.appliedTerm
	if isNews && hasEntry && r.leading == nil && r.now() >= r.election.promisedUntil {
		// Make raft commit the change by passing it a made-up heartbeat without a sender. The leaders of earlier terms may lack
		// the entry with the change. So the heartbeat's term is at least that of the node that has applied the change.
		r.step(&pb.Message{Type: pb.MsgHeartbeat.Enum(), Term: new(max(r.term, n.term)), Commit: new(n.applied)})
		r.advance()
	}
}

// receiveVoteRequest handles a vote request. It ignores the request while a leader's lease may depend on this node. A request
// after a handover is an exception, because the leader has already ended its lease.
func (r *Replica) receiveVoteRequest(m *pb.Message) {
	if string(m.Context) != transferVote {
		hasLeader := r.leading != nil || r.now() < r.election.promisedUntil || r.awaitsSlowLeader(r.election.promisedUntil)
		if m.GetFrom() == r.raft.BasicStatus().Lead { // a leader that asks for votes has resigned, so give it no extra time
			r.following.pause = longestDelay{}
		}
		if hasLeader || !r.mayElect(m.GetIndex()) {
			return
		}
	}
	r.step(m)
	r.advance()
	if m.GetType() == pb.MsgVote && r.appends.vote.For == m.GetFrom() {
		r.delayElection()
	}
}

// receiveVote counts a vote once this node's own term and vote are durable. Otherwise the node could lead, crash, and
// lead the same term again. This also keeps a node with a stalled disk from winning.
func (r *Replica) receiveVote(m *pb.Message, n *note) {
	if m.GetReject() {
		r.step(m)
		return
	}
	r.deliverWhenDurable(r.trustedVotes(m, n)...)
}

// resign makes the leader a follower.
func (r *Replica) resign(reason string) {
	r.o.Logger.Info().Uint64("term", r.term).Str("reason", reason).Msg("this node gives up the leadership")
	// Raft has no call to step down, so make its quorum check fail. The first check marks all followers as silent, and the second
	// one then fails.
	for range 2 {
		r.step(&pb.Message{Type: pb.MsgCheckQuorum.Enum(), From: new(raft.LocalAppendThread)})
	}
	if r.raft.BasicStatus().RaftState == raft.StateLeader { // a sole voter passes the quorum check, so only a higher term makes it step down
		r.step(&pb.Message{Type: pb.MsgForgetLeader.Enum(), Term: new(r.term + 1)})
	}
	r.advance()
}
