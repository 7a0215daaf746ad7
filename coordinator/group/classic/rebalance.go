package classic

import (
	"slices"
	"time"
)

// rebalanceOrComplete starts a rebalance. If one is already in its join phase and all members have joined, it ends that
// phase instead.
func (g *Group) rebalanceOrComplete(s *Step, cause Cause, mb *member, reason *string) {
	if g.canRebalance() {
		g.rebalance(s, cause, mb, reason)
		return
	}
	g.completeIfJoined(s)
}

// completeIfJoined ends the join phase if all members have joined. A group that was empty still waits for its initial
// delay.
func (g *Group) completeIfJoined(s *Step) {
	if g.state == preparingRebalance && g.previous != empty && g.allJoined() {
		g.completeJoin(s)
	}
}

// rebalance starts the join phase. The comment of beginRebalance explains the parameters.
func (g *Group) rebalance(s *Step, cause Cause, mb *member, reason *string) {
	g.beginRebalance(s, cause, mb, reason)
	if g.state == completingRebalance {
		for _, mb := range g.sorted {
			g.setAssignment(mb, nil)
			g.replyToSync(s, mb, SyncError(rebalanceInProgress))
		}
	}
	g.stopWaitingForSyncs(s)
	wasEmpty := g.state == empty
	g.transitionTo(preparingRebalance, s.Now)
	switch {
	case wasEmpty:
		g.initialDelay, g.joinedDuringWait = s.Config.InitialRebalanceDelay, false
		g.delayLeft = max(g.rebalanceTimeout()-g.initialDelay, 0)
		g.setJoinTimer(s, initialDelayEnds, g.initialDelay)
	case g.allJoined():
		g.completeJoin(s)
	default:
		g.setJoinTimer(s, joinPhaseEnds, g.rebalanceTimeout())
	}
}

func (g *Group) setJoinTimer(s *Step, kind eventKind, after time.Duration) {
	g.join.Of.kind = kind
	s.Timers.set(&g.join, s.Now.Add(after))
}

// endInitialDelay ends the join phase. But if more members have joined during the delay, it first starts another delay.
// The sum of all delays is limited by the rebalance timeout.
func (g *Group) endInitialDelay(s *Step) {
	if !g.joinedDuringWait || g.delayLeft == 0 {
		g.completeJoin(s)
		return
	}
	g.joinedDuringWait = false
	g.initialDelay, g.delayLeft = min(s.Config.InitialRebalanceDelay, g.delayLeft), max(g.delayLeft-g.initialDelay, 0)
	g.setJoinTimer(s, initialDelayEnds, g.initialDelay)
}

// minRetry is the minimum wait before the group repeats a join phase that no member has joined. The usual wait is the rebalance
// timeout, but that timeout may be 0.
const minRetry = time.Second

// completeJoin ends the join phase. Dynamic members that have not joined are removed, and the others get the new
// generation.
func (g *Group) completeJoin(s *Step) {
	s.Timers.cancel(&g.join)
	for i := len(g.sorted) - 1; i >= 0; i-- {
		if mb := g.sorted[i]; len(mb.joins) == 0 && mb.instance == nil {
			s.TimedOut++
			g.latest.Late++
			g.remove(s, mb, "did not join again in time")
		}
	}
	if g.isFromRecord {
		g.removeIncompatible(s)
	}
	switch {
	case len(g.sorted) == 0:
		g.becomeEmpty(s)
	case !g.electLeader():
		// Only static members are left, and none has joined. Wait until they join or their sessions end.
		g.setJoinTimer(s, joinPhaseEnds, max(g.rebalanceTimeout(), minRetry))
	default:
		g.startGeneration(s)
	}
}

// electLeader keeps the leader if it has joined. Otherwise it selects the first member that has joined.
func (g *Group) electLeader() bool {
	if g.leader != nil && len(g.leader.joins) > 0 {
		return true
	}
	for _, mb := range g.sorted {
		if len(mb.joins) > 0 {
			g.leader = mb
			return true
		}
	}
	return false
}

// becomeEmpty writes a generation without members.
func (g *Group) becomeEmpty(s *Step) {
	g.generation++
	g.protocol, g.isFromRecord = nil, false
	g.learnTopics()
	g.transitionTo(empty, s.Now)
	g.endRebalance(s)
	s.Out.Record(g.record())
	s.CheckExpiry = true
}

// startGeneration replies to the parked JoinGroup requests and waits for the leader's assignments.
func (g *Group) startGeneration(s *Step) {
	g.generation++
	chosen := g.vote()
	g.protocol = &chosen
	g.isFromRecord = slices.ContainsFunc(g.sorted, func(mb *member) bool { return mb.isRestored }) // true if a loaded static member has not rejoined
	g.learnTopics()
	g.transitionTo(completingRebalance, s.Now)
	for _, mb := range g.sorted {
		g.replyToJoin(s, mb, g.joined(mb))
		g.renewSession(s, mb)
		mb.isNew, mb.unsynced = false, true
	}
	g.unsynced = len(g.sorted)
	s.Timers.set(&g.sync, s.Now.Add(g.rebalanceTimeout()))
}
