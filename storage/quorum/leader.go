package quorum

import (
	"errors"
	"maps"
	"math"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/raftlog"
)

// leadership is the state of one term in which this node leads.
type leadership struct {
	replica   *Replica
	term      uint64
	electedAt instant
	// first is the index of the term's first entry. isReady means that this entry has been applied.
	first   uint64
	isReady bool
	backend *raftlog.Term // nil until leadLoop has opened it
	ended   chan struct{}

	followers map[uint64]*follower // all other members
	// leaseUntil is the end of the leader's lease, as a value of the type instant. It is read without r.mu.
	leaseUntil atomic.Int64
	// majoritySilentAt is when the leader resigns, unless more responses arrive.
	majoritySilentAt instant

	unfitAt       [maxDefects]instant // indexed by defect.index: when that defect last made the leader less fit than a voter
	yieldsFor     *defect             // the reason for the handover that the leader has begun by itself, or nil
	isHandingOver bool
	held          [][]byte // proposals that wait during a handover

	change        *change           // the pending change of the membership
	isProbing     bool              // true while a request checks that nodes respond, before it proposes a change
	registrations map[uint64]Member // members' descriptions that wait to be proposed, by raft id
	rosterAt      instant           // when the latest roster was proposed
}

// follower is what the leader knows about another member.
type follower struct {
	trackedAt, heardAt, caughtUpAt, leaseUntil instant
	removedAt                                  instant
	match                                      uint64
	// target is the value that the commit index had at the time targetAt. When the follower reaches target, it counts as having
	// been caught up at targetAt. The current commit index cannot serve as the goal, because a follower under load never reaches
	// it.
	target   uint64
	targetAt instant
	flags    uint64 // the note.flags of the follower's latest response
	space    diskspace.Level
	// isGettingSnapshot is true while the leader sends a snapshot to the follower. The follower needs the entries after
	// snapshotIndex until it has caught up.
	isGettingSnapshot bool
	snapshotIndex     uint64

	clockOffset time.Duration
	hasClock    bool
	writeTime   time.Duration
	roundTrip   longestDelay // from a heartbeat to its response
	advantage   advantage
}

func (r *Replica) beginLeadership() {
	if r.recovery.isActive { // all voters have voted for this node, so none has a newer log and the recovery can end
		r.setRecovering(false)
	}
	r.leading = &leadership{
		replica: r, term: r.term, first: r.log.last, ended: make(chan struct{}), electedAt: r.now(), rosterAt: r.now(),
		followers: map[uint64]*follower{}, registrations: map[uint64]Member{},
	}
	r.trackMembers(r.leading)
	r.applies.wake.send()
	r.raft.Tick() // the first heartbeat begins the lease
}

func (r *Replica) endLeadership() {
	l := r.leading
	if l == nil {
		return
	}
	r.leading = nil
	r.o.Space.SetQuorum(diskspace.Ample)
	l.leaseUntil.Store(0)
	if l.backend != nil {
		l.backend.Depose()
	}
	close(l.ended)
	r.delayElection()
}

// trackMembers adjusts the leader to the current membership.
func (r *Replica) trackMembers(l *leadership) {
	maps.DeleteFunc(l.followers, func(id uint64, _ *follower) bool {
		_, ok := r.members.Members[id]
		return !ok
	})
	for id := range r.members.Members {
		if id != r.id && l.followers[id] == nil {
			l.followers[id] = &follower{trackedAt: r.now(), target: r.log.last, targetAt: r.now()}
		}
	}
	r.countMajority(l)
}

// countMajority computes two deadlines from the followers' responses: the end of the lease, and the time at which the leader
// resigns because it has not heard from a majority.
func (r *Replica) countMajority(l *leadership) {
	of := func(value func(*follower) instant) instant {
		return r.members.majority(func(id uint64) instant {
			if id == r.id {
				return forever
			}
			return value(l.followers[id])
		})
	}
	l.leaseUntil.Store(int64(of(func(f *follower) instant { return f.leaseUntil })))
	l.majoritySilentAt = of(r.silentAt)
}

func (r *Replica) receiveFromFollower(m *pb.Message, n *note) {
	l := r.leading
	if l == nil || m.GetTerm() != l.term {
		r.step(m)
		return
	}
	f := l.followers[m.GetFrom()]
	if f == nil || m.GetIndex() > r.log.last {
		return
	}
	f.heardAt, f.flags, f.space = r.now(), n.flags, diskspace.Level(n.space)
	f.writeTime = time.Duration(n.writeTime)
	if m.GetType() == pb.MsgHeartbeatResp {
		// The follower has promised not to vote for the duration n.promise. The leader relies on only 90% of that time, because
		// clocks run at different speeds.
		f.leaseUntil = max(f.leaseUntil, instant(n.stamp+n.promise*9/10))
		f.roundTrip.observe(instant(n.stamp), f.heardAt)
		f.clockOffset, f.hasClock = 0, n.clock != 0
		if f.hasClock {
			f.clockOffset = r.clockOffset(n)
		}
		l.judgeOwnClock()
		if n.flags&flagLacksMatch != 0 {
			r.resetProgress()
			return
		}
	}
	r.countMajority(l)
	r.step(m)
	if isAck(m) {
		f.match = max(f.match, m.GetIndex())
		r.advanceAfterAck()
	}
	f.checkCaughtUp(r.log.committed)
	if mayBeFitter := m.GetType() == pb.MsgHeartbeatResp || f.advantage.defect != nil; mayBeFitter && r.leading == l {
		l.yieldIfFitter(m.GetFrom())
	}
}

func (f *follower) checkCaughtUp(committed uint64) {
	switch {
	case f.match >= committed:
		f.caughtUpAt, f.snapshotIndex = f.heardAt, 0
	case f.match >= f.target:
		f.caughtUpAt = f.targetAt
	default:
		return
	}
	f.target, f.targetAt = committed, f.heardAt
}

// cut returns the highest index that all members have stored. It ignores observers that have been gone for a long time.
func (r *Replica) cut(l *leadership) uint64 {
	cut := uint64(math.MaxUint64)
	for id, f := range l.followers {
		if f.match < cut && !r.isAbandoned(id, f) {
			cut = f.match
		}
	}
	return cut
}

func (r *Replica) tickLeader(l *leadership) {
	r.o.Space.SetQuorum(l.majoritySpace())
	l.forgetCalmDefects()
	r.raft.Tick()
	l.remeasureDisks()
	r.advance()
	r.maintainMembers(l)
}

func (r *Replica) leadAfterApply(l *leadership) {
	wasReady := l.isReady
	if l.isReady = r.log.applied >= l.first; l.isReady && !wasReady {
		r.following.catchUpTo, r.recovery.hasLed = l.first, true
		r.leadWake.send()
	}
	if !wasReady || l.change != nil {
		r.maintainMembers(l)
	}
}

// propose appends data to the raft log exactly once, unless this node's term as the leader ends first.
func (r *Replica) propose(l *leadership, data []byte) {
	switch {
	case r.leading != l:
	case l.isHandingOver || !r.members.isVoter(r.id):
		l.held = append(l.held, data)
	case r.raft.Propose(data) != nil:
		r.resign("raft has dropped a proposal")
	}
}

// leadLoop calls Options.Lead and its stop function for one term after the other.
func (r *Replica) leadLoop() {
	for wait(r.ctx, r.leadWake) {
		r.mu.Lock()
		l := r.leading
		if l != nil {
			l.awaitClock()
		}
		if l != nil && l == r.leading && l.isReady {
			r.isServing = true
			r.mu.Unlock()
			err := r.serve(l)
			r.mu.Lock()
			r.isServing = false
			if r.leading == l {
				r.o.Logger.Error().Err(err).Msg("this node was elected, but cannot serve")
				r.resign("it cannot serve")
				r.election.campaignAt += 2 * r.o.FetchTimeout // let another node win
			}
		}
		r.unlock()
	}
}

// serve returns when the term has ended, or with an error.
func (r *Replica) serve(l *leadership) error {
	propose := func(data []byte) {
		r.mu.Lock()
		defer r.unlock()
		r.propose(l, data)
	}
	hasLease := func() bool { return r.now() < instant(l.leaseUntil.Load()) }
	backend, err := r.o.Log.Lead(storage.Term(l.term), propose, hasLease)
	if err != nil {
		return err
	}
	r.mu.Lock()
	l.backend = backend
	isLeading := r.leading == l
	r.mu.Unlock()
	if isLeading {
		var stop func()
		if stop, err = r.o.Lead(storage.Term(l.term), backend); err == nil {
			<-l.ended
			stop()
		}
	}
	backend.Depose()
	return errors.Join(err, backend.Close())
}
