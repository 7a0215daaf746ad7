package classic

import "time"

// endSession removes a member that sent no heartbeat in time, or a pending member that did not join in time.
func (g *Group) endSession(s *Step, mb *member) {
	if g.pending[mb.id] == mb {
		g.removePending(s, mb.id)
		s.CheckExpiry = s.CheckExpiry || g.Idle()
		if g.state == preparingRebalance && g.allJoined() {
			g.completeJoin(s)
		}
		return
	}
	// While a member waits for a reply, it sends no heartbeats, so its session must not end. The reply will start a new session.
	// A new member is an exception: it is removed after newMemberTimeout, because its client may be gone.
	if !mb.isNew && (len(mb.joins) > 0 || len(mb.syncs) > 0) {
		return
	}
	s.TimedOut++
	g.replyToJoin(s, mb, JoinError(unknownMemberID, ""))
	g.remove(s, mb, SessionTimeout.Predicate(nil))
	switch g.state {
	case stable, completingRebalance:
		g.rebalance(s, SessionTimeout, mb, nil)
	case preparingRebalance:
		if g.allJoined() {
			g.completeJoin(s)
		}
	}
}

// addPending adds a member that has just got its id. If it does not join with this id in time, endSession removes it.
func (g *Group) addPending(s *Step, mb *member, session time.Duration) {
	if g.pending == nil {
		g.pending = map[string]*member{}
	}
	g.pending[mb.id] = mb
	g.bytes += memberBytes + len(mb.id)
	g.setSession(s, mb, session)
}

func (g *Group) removePending(s *Step, id string) {
	if mb := g.pending[id]; mb != nil {
		s.Timers.cancel(&mb.session)
		delete(g.pending, id)
		g.bytes -= memberBytes + len(id)
	}
}

// RenewSession restarts the session of a member after a commit. It does nothing for an unknown member.
func (g *Group) RenewSession(s *Step, memberID string) {
	if mb := g.members[memberID]; mb != nil {
		g.renewSession(s, mb)
	}
}

func (g *Group) renewSession(s *Step, mb *member) { g.setSession(s, mb, mb.sessionTimeout) }

func (g *Group) setSession(s *Step, mb *member, timeout time.Duration) {
	mb.session.Of.Group, mb.session.Of.member = g, mb
	s.Timers.set(&mb.session, s.Now.Add(timeout))
}
