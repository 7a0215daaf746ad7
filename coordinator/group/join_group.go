package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/classic"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/machine"
)

// join handles a JoinGroup request. It checks the group's id and the session timeout, and creates the group for its
// first member. Package classic does the rest.
func (m *Machine) join(tok machine.Token, e *entry, r Join, out *output) {
	session := time.Duration(r.SessionTimeoutMillis) * time.Millisecond
	switch {
	case r.Group == "" || state.TooLong(r.Group):
		out.Reply(tok, classic.JoinError(invalidGroupID, r.MemberID))
		return
	case session < m.cfg.MinSessionTimeout || session > m.cfg.MaxSessionTimeout:
		out.Reply(tok, classic.JoinError(invalidSessionTimeout, r.MemberID))
		return
	case !e.isSupported():
		out.Reply(tok, classic.JoinError(inconsistentGroupProtocol, ""))
		return
	case e.members == nil && r.MemberID != "":
		out.Reply(tok, classic.JoinError(unknownMemberID, r.MemberID))
		return
	}
	isNew := e.members == nil
	m.create(e)
	e.classic().Join(&m.step, tok, r)
	if isNew {
		// Write the new group, even if its first member was refused. Its members are written later, with the first
		// generation.
		out.Record(state.Record{Kind: state.KindGroup, Group: e.id, Classic: &state.Classic{Since: m.now}})
		m.checkSoon(e)
	}
}

func refuseJoin(r Join, code int16) *kmsg.JoinGroupResponse {
	return classic.JoinError(code, r.MemberID)
}
