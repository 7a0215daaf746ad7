package quorum

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	// A disk is slow if its writes take longer than slowWrite, and slowFactor times as long as those of another node.
	slowWrite  = 250 * time.Millisecond
	slowFactor = 4
	// maxPatience is the longest time that a leader waits before it hands over to a node that is better suited to lead. Within
	// this time, all nodes notice that a broker has stopped or is back.
	maxPatience = 10 * time.Second
	// outageGrace is how long the leader gets to reconnect to the brokers if a follower was cut off from them too. During this
	// time, the follower does not replace the leader merely because it has reconnected first.
	outageGrace = 5 * time.Second
)

// Reach tells which brokers a node can use, and whether clients can find it.
type Reach struct {
	// HasBroker means that the node can reach a broker. If the node is the sidecar of one broker, only that broker counts. If the
	// node is a gateway, any broker counts.
	HasBroker bool
	// IsStopping means that the node is a sidecar, and its own broker seems to be shutting down.
	IsStopping bool
	// Missed lists the running brokers that the node cannot reach. It is nil if they are unknown.
	Missed []int32
	// These fields describe the node's advertised address, which clients use. IsFound means that the address leads to this node.
	// IsLost means that it leads elsewhere, or no longer works. IsUnverified means that the node cannot connect to it. All are
	// false until the node has tried the address.
	IsFound, IsLost, IsUnverified bool
}

func (r Reach) hasTriedAddress() bool { return r.IsFound || r.IsLost || r.IsUnverified }

// SetReach tells the replica, for all voters, which brokers each can use and whether clients can find it. The map is keyed by
// node id, and replaces the previous one. The caller must not change the map afterwards.
func (r *Replica) SetReach(byNode map[int32]Reach) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reach = byNode
}

// fitness has all facts that decide how well a node would lead.
type fitness struct {
	Reach
	isFull, isStalled, hasWrongClock bool
	// writeTime is the duration of the slowest of the node's latest disk writes, or 0 if that is unknown.
	writeTime time.Duration
}

// defect is a reason to prefer another node as the leader.
type defect struct {
	// index selects the counter of handovers for this defect in the type streak. Nodes send these counters to each other, so the
	// index must never change.
	index  int
	reason string
	// patience is how long another node must have been better suited to lead before the leader hands over to it.
	patience time.Duration
	// mayFinishWrites means that a leader with this defect may complete its writes in flight before it hands over.
	mayFinishWrites bool
}

var (
	fullDisk          = &defect{index: 0, reason: "its disk is full"}
	stalledDisk       = &defect{index: 1, reason: "its disk is stalled"}
	wrongClock        = &defect{index: 2, reason: "its clock differs from the majority's"}
	stoppingBroker    = &defect{index: 3, reason: "its broker stops, or that broker's replicas lag", mayFinishWrites: true}
	noBroker          = &defect{index: 4, reason: "its broker does not respond", patience: 2 * time.Second, mayFinishWrites: true}
	lostAddress       = &defect{index: 5, reason: "clients cannot find it", patience: 2 * time.Second, mayFinishWrites: true}
	missedBrokers     = &defect{index: 6, reason: "it reaches fewer brokers than another voter", patience: maxPatience, mayFinishWrites: true}
	unverifiedAddress = &defect{index: 7, reason: "it cannot connect to its own advertised address", patience: maxPatience, mayFinishWrites: true}
	slowDisk          = &defect{index: 8, reason: "its disk is slow", patience: maxPatience}
)

// defectBeside returns the reason why a node with the fitness f is less fit to lead than a node with the fitness other. It
// returns nil if there is no such reason. Only the most serious difference between the two counts. Otherwise nodes with different
// defects could keep passing the leadership around in a circle.
func (f fitness) defectBeside(other fitness) *defect {
	isSlower := f.writeTime > slowFactor*other.writeTime
	knowsMissed := f.HasBroker && f.Missed != nil && other.Missed != nil
	knowsAddresses := f.hasTriedAddress() && other.hasTriedAddress()
	switch {
	case f.isFull != other.isFull:
		return fullDisk.onlyIf(f.isFull)
	case f.isStalled && isSlower:
		return stalledDisk
	case other.isStalled:
		return nil
	case f.hasWrongClock != other.hasWrongClock:
		return wrongClock.onlyIf(f.hasWrongClock)
	case f.IsStopping && other.HasBroker && !other.IsStopping && (f.IsLost || !other.IsLost):
		return stoppingBroker
	case f.HasBroker != other.HasBroker:
		return noBroker.onlyIf(other.HasBroker)
	case other.IsStopping:
		return nil
	case f.IsLost != other.IsLost:
		return lostAddress.onlyIf(f.IsLost)
	case knowsMissed && len(f.Missed) != len(other.Missed):
		return missedBrokers.onlyIf(len(f.Missed) > len(other.Missed))
	case knowsAddresses && f.IsUnverified != other.IsUnverified:
		return unverifiedAddress.onlyIf(f.IsUnverified)
	}
	return slowDisk.onlyIf(f.writeTime > slowWrite && isSlower && other.writeTime != 0)
}

func (d *defect) onlyIf(applies bool) *defect {
	if applies {
		return d
	}
	return nil
}

func (l *leadership) ownFitness() fitness {
	r := l.replica
	return fitness{
		Reach: r.reach[r.self.Node], isFull: l.lacksSpace(r.o.Space.Usage().Level), isStalled: r.isStalled(),
		hasWrongClock: r.election.hasWrongClock, writeTime: r.writeTime(),
	}
}

// fitnessOf returns how well a follower would lead. A follower whose disk has stalled counts as stalled until several later
// writes have been faster.
func (l *leadership) fitnessOf(id uint64) fitness {
	r := l.replica
	f := l.followers[id]
	offset, _ := l.clockOf(id)
	sharesWrongClock := r.election.hasWrongClock && offset.Abs() <= maxClockError
	return fitness{
		Reach: r.reach[r.members.Members[id].Node], isFull: l.lacksSpace(f.space), isStalled: f.writeTime > r.o.StallTimeout,
		hasWrongClock: sharesWrongClock || l.hasWrongClock(id), writeTime: f.writeTime,
	}
}

// checkFound returns an error if clients can find this leader but not the given node. A handover to that node would leave them
// without a coordinator.
func (r *Replica) checkFound(node int32) error {
	if own := r.reach[r.self.Node]; r.reach[node].IsLost && own.hasTriedAddress() && !own.IsLost {
		return fmt.Errorf("%w: clients cannot find node %d: kcoord status says why", ErrInvalid, node)
	}
	return nil
}

// canTakeOver reports whether another member could lead at all, once it has the whole log.
func (l *leadership) canTakeOver(id uint64) bool {
	r := l.replica
	f := l.followers[id]
	return f != nil && r.members.isVoter(id) && f.flags&flagsUnreliable == 0 && !l.lacksSpace(f.space) &&
		r.isRecent(max(f.trackedAt, f.heardAt), r.o.FetchTimeout)
}

// isFittest reports whether a follower is the best choice for the next leader. The result is false if another voter is fitter and
// keeps up with the log. It is also false if another voter lags, but is fitter because the follower's wall clock is wrong.
func (l *leadership) isFittest(id uint64) bool {
	r := l.replica
	own := l.fitnessOf(id)
	return !slices.ContainsFunc(r.members.Voters, func(rival uint64) bool {
		if rival == id || !l.canTakeOver(rival) {
			return false
		}
		d := own.defectBeside(l.fitnessOf(rival))
		return d == wrongClock || (d != nil && r.keepsUp(l.followers[rival]))
	})
}

func (r *Replica) keepsUp(f *follower) bool { return r.isRecent(f.caughtUpAt, r.o.FetchTimeout) }

// advantage tracks how long a follower has been better suited to lead than the leader.
type advantage struct {
	defect *defect // why the leader is less fit than the follower, or nil
	// since is when the value in the field defect began to apply. anySince is since when some defect has applied without a break,
	// even if the defect has changed.
	since, anySince instant
	comparedAt      instant
	// outageAt is the latest time at which both the leader and this follower were cut off from the brokers.
	outageAt instant
}

// compareWith compares a follower's fitness to lead with the leader's own, and updates the follower's field advantage. Call it
// when the follower has answered.
func (l *leadership) compareWith(id uint64) {
	r := l.replica
	a, now := &l.followers[id].advantage, r.now()
	own, other := l.ownFitness(), l.fitnessOf(id)
	if !own.HasBroker && !other.HasBroker {
		a.outageAt = now
	}
	if a.defect == nil || !r.isRecent(a.comparedAt, r.o.FetchTimeout) {
		a.since, a.anySince = now, now
	}
	if d := own.defectBeside(other); d != a.defect {
		a.defect, a.since = d, now
	}
	a.comparedAt = now
	if a.defect != nil && l.canTakeOver(id) {
		l.unfitAt[a.defect.index] = now
	}
}

func (r *Replica) hasLasted(a advantage) bool {
	if a.defect == nil || (a.defect == noBroker && r.isRecent(a.outageAt, outageGrace)) {
		return false
	}
	return r.now()-a.since >= a.defect.patience || r.now()-a.anySince >= maxPatience
}

// yieldIfFitter hands the leadership to a follower that has been better suited to lead for long enough. Call it right after the
// follower has answered. The follower needs the whole log to take over, and under load it has the whole log only at that moment.
func (l *leadership) yieldIfFitter(id uint64) {
	r := l.replica
	f := l.followers[id]
	l.compareWith(id)
	if !r.hasLasted(f.advantage) || l.isHandingOver || l.yieldsFor != nil || !l.canTakeOver(id) || !l.isFittest(id) {
		return
	}
	d := f.advantage.defect
	if l.isPaused(d) {
		r.warn("this node keeps the leadership for now, because the latest handovers have not helped", errors.New(d.reason))
		return
	}
	if l.hasUntriedRival(id, d) {
		return
	}
	isOrderly := d.mayFinishWrites && r.writeTime() <= r.o.RequestTimeout/slowFactor
	switch {
	case isOrderly && l.isReady && r.keepsUp(f):
		l.yieldsFor = d
		node := r.members.Members[id].Node
		r.running.Go(func() { l.yieldInOrder(f, node, d) })
	case !isOrderly && f.match == r.log.last:
		l.yieldsFor = d
		r.handOver(id, d.reason)
	default:
		return
	}
	r.warn("another node is fitter to lead than this one", errors.New(d.reason))
}

func (l *leadership) yieldInOrder(to *follower, node int32, d *defect) {
	r := l.replica
	r.mu.Lock()
	defer r.unlock()
	if err := r.transfer(r.ctx, l, node, d.reason); err != nil {
		r.warn("could not hand over the leadership", err)
	}
	l.yieldsFor, to.advantage.defect = nil, nil // the follower must again be fitter for a while before the next attempt
}

// remeasureDisks writes an empty entry, so that the nodes measure the speed of their disks again. It does so if the decision
// about a handover depends on these measurements. Without the entry, the measurements would never be updated in an idle quorum,
// or while all requests wait for a stalled leader.
func (l *leadership) remeasureDisks() {
	r := l.replica
	isWriting := !r.appends.isIdle() && !r.isStalled()
	if isWriting || l.isHandingOver || !r.members.isVoter(r.id) {
		return
	}
	own := l.ownFitness()
	for id, f := range l.followers {
		recovered := l.fitnessOf(id)
		wasStalled := recovered.isStalled
		recovered.isStalled = false
		d := own.defectBeside(recovered)
		mayBeFitter := d != nil || own.isStalled
		dependsOnDisks := (d == slowDisk && !l.isPaused(d)) || (mayBeFitter && wasStalled)
		if dependsOnDisks && f.match == r.log.last && l.canTakeOver(id) {
			_ = r.raft.Propose(nil)
			return
		}
	}
}
