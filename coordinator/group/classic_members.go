package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/classic"
	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/machine"
)

// classicMembers implements members for classic groups.
type classicMembers struct {
	*classic.Group
	step *classic.Step
}

// noMembers is an empty classic group that all groups with only offsets share. This saves a quarter of their memory.
// Commits, fetches and background work only read it. Other requests first call ownMembers.
type noMembers struct{ classicMembers }

func (*noMembers) Close() {}

// ownMembers gives a group its own classic.Group, which may be changed, if the group still uses the shared, read-only noMembers.
func (m *Machine) ownMembers(e *entry) {
	if e.members == members(m.noMembers) {
		e.members = &classicMembers{classic.New(e.id, time.Time{}), &m.step}
		m.resize(e, m.hard.Group(e.id))
	}
}

// classic returns the members as a classic group, or nil if they are of another kind or not in memory.
func (e *entry) classic() *classic.Group {
	if c, is := e.members.(*classicMembers); is {
		return c.Group
	}
	return nil
}

func (*classicMembers) Kind() groupKind { return kindClassic }

func (c *classicMembers) Close() { c.Group.Close(c.step) }

func (c *classicMembers) Join(tok machine.Token, r Join, _ *output) { c.Group.Join(c.step, tok, r) }

func (c *classicMembers) Sync(tok machine.Token, r Sync, _ *output) {
	c.Group.Sync(c.step, tok, r.SyncGroupRequest)
}

func (c *classicMembers) Heartbeat(r Heartbeat) *kmsg.HeartbeatResponse {
	return c.Group.Heartbeat(c.step, r.HeartbeatRequest)
}

func (c *classicMembers) Leave(r Leave) *kmsg.LeaveGroupResponse {
	return c.Group.Leave(c.step, r.LeaveGroupRequest)
}

func (c *classicMembers) MayCommit(by kind.Committer) (code int16, unlessOwner bool) {
	return c.Group.MayCommit(by.MemberID, by.Instance, by.Epoch, by.Transactional), false
}

func (*classicMembers) Owns(kind.Committer, string, [16]byte, int32) bool { return false }

func (c *classicMembers) Committed(memberID string) { c.RenewSession(c.step, memberID) }

func (*classicMembers) MayFetch(*string, int32) int16 { return none }

func (c *classicMembers) Subscribes(topic string) (is, known bool) {
	topics, known := c.Topics()
	_, is = topics[topic]
	return is, known
}

func (c *classicMembers) Needs() (n kind.Needs) {
	for _, mb := range c.Roster().Members {
		n.ClassicSessions = append(n.ClassicSessions, mb.SessionTimeout)
	}
	return n
}

func (c *classicMembers) Observe() Observed {
	description, generation := c.Describe()
	return Observed{DescribeGroupsResponseGroup: description, Generation: generation, Rebalance: c.LatestRebalance()}
}

// join handles a JoinGroup request. It checks the group's id and the session timeout. The first member creates a classic
// group, which replaces an empty group of another kind.
func (m *Machine) join(tok machine.Token, e *entry, r Join, out *output) {
	session := time.Duration(r.SessionTimeoutMillis) * time.Millisecond
	isNew := e.members == nil || e.members.Kind() != kindClassic && e.members.Empty()
	switch {
	case r.Group == "" || state.TooLong(r.Group):
		out.Reply(tok, classic.JoinError(invalidGroupID, r.MemberID))
	case session < m.cfg.MinSessionTimeout || session > m.cfg.MaxSessionTimeout:
		out.Reply(tok, classic.JoinError(invalidSessionTimeout, r.MemberID))
	case !e.isSupported():
		out.Reply(tok, classic.JoinError(inconsistentGroupProtocol, ""))
	case !isNew:
		e.members.Join(tok, r, out)
	case r.MemberID != "":
		out.Reply(tok, classic.JoinError(unknownMemberID, r.MemberID))
	default:
		m.deleteMembers(e, out)
		e.members = &classicMembers{classic.New(e.id, m.now), &m.step} // the group counts as having just become empty, so that its old offsets do not expire during the join
		m.resize(e, m.hard.Group(e.id))
		e.members.Join(tok, r, out)
		// Write the new group, even if its first member was refused. Its members are written later, with the first
		// generation.
		out.Record(state.Record{Kind: state.KindGroup, Group: e.id, Classic: &state.Classic{Since: m.now}})
		m.checkSoon(e)
	}
}

func refuseJoin(r Join, code int16) *kmsg.JoinGroupResponse {
	return classic.JoinError(code, r.MemberID)
}

// addressee returns the members that handle a request of the classic protocol. If the group has no members in memory, it returns
// a classicMembers whose group is nil.
func (m *Machine) addressee(e *entry) members {
	if e.members == nil {
		return &classicMembers{step: &m.step}
	}
	return e.members
}

func (m *Machine) heartbeat(e *entry, r Heartbeat, _ *output) *kmsg.HeartbeatResponse {
	return m.addressee(e).Heartbeat(r)
}

func refuseHeartbeat(_ Heartbeat, code int16) *kmsg.HeartbeatResponse {
	return classic.HeartbeatError(code)
}

func (m *Machine) sync(token machine.Token, e *entry, r Sync, out *output) {
	m.addressee(e).Sync(token, r, out)
}

func refuseSync(_ Sync, code int16) *kmsg.SyncGroupResponse { return classic.SyncError(code) }

func (m *Machine) leave(e *entry, r Leave, _ *output) *kmsg.LeaveGroupResponse {
	return m.addressee(e).Leave(r)
}

func refuseLeave(_ Leave, code int16) *kmsg.LeaveGroupResponse { return classic.LeaveError(code) }

// fireClassic fires the earliest timer of the classic groups. It fires nothing if that timer's deadline has been postponed.
func (m *Machine) fireClassic(out *output) {
	t := m.timers.Due(m.now)
	if t == nil {
		return
	}
	e := m.dir.Find(t.Of.Group.ID())
	m.revive(e)
	if e.classic() == t.Of.Group {
		t.Of.Group.Fire(&m.step, t)
		m.end(e, out)
		m.history.remember(e, nil, out)
	}
}

// endClassicStep acts on the results that a classic group has left in m.step, and resets them.
func (m *Machine) endClassicStep(e *entry, out *output) {
	m.counts.Evicted += m.step.TimedOut
	if m.step.CheckExpiry {
		m.checkSoon(e)
	}
	for _, r := range m.step.Rebalanced {
		if !r.Interrupted && r.Members > 0 {
			m.counts.Rebalances++
		}
		out.Effect(r)
	}
	clear(m.step.Rebalanced)
	m.step.Rebalanced = m.step.Rebalanced[:0]
	if m.step.Refused != nil {
		out.Effect(*m.step.Refused)
	}
	m.step.TimedOut, m.step.CheckExpiry, m.step.Refused = 0, false, nil
}
