package txn

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

// OffsetsRefused reports that a group has refused the offsets of a transaction. It only adds an event for Explain. The
// response is a Result.
type OffsetsRefused struct {
	Client
	TransactionalID string
	Member          RefusedMember
}

// Entity is part of Request.
func (r OffsetsRefused) Entity() (string, bool) { return id(r.TransactionalID) }

// RefusedMember is the group member that a refused TxnOffsetCommit has named, with the group's error code.
type RefusedMember struct {
	Group, ID  string
	Generation int32 // in a consumer group: the member epoch
	Code       int16
}

// IsStale reports whether the commit was refused because its member is outdated, unknown or missing, and not for another reason.
func (m RefusedMember) IsStale() bool {
	switch m.Code {
	case kerr.StaleMemberEpoch.Code, kerr.IllegalGeneration.Code, kerr.UnknownMemberID.Code, kerr.FencedInstanceID.Code, kerr.GroupIDNotFound.Code:
		return true
	case kerr.UnsupportedForMessageFormat.Code: // this version of TxnOffsetCommit has no field for the member
		return true
	}
	return false
}

// words returns the reason for the refusal as text for people.
func (m RefusedMember) words() string {
	switch {
	case m.Code == kerr.GroupIDNotFound.Code:
		return "the group does not exist"
	case m.ID == "":
		return "they name no member"
	case m.Code == kerr.StaleMemberEpoch.Code:
		return fmt.Sprintf("member %q has not owned all their partitions since member epoch %d", m.ID, m.Generation)
	case m.Code == kerr.IllegalGeneration.Code:
		return fmt.Sprintf("member %q named generation %d, but the group has rebalanced", m.ID, m.Generation)
	case m.Code == kerr.FencedInstanceID.Code:
		return fmt.Sprintf("another member has taken over the instance id of %q", m.ID)
	}
	return fmt.Sprintf("%q is not a member", m.ID)
}

func (m *Machine) noteOffsetsRefused(e *entry, r OffsetsRefused) Result {
	if t := m.hard.Txn(e.id); t != nil {
		r.Member.Group, r.Member.ID = shortened(r.Member.Group), shortened(r.Member.ID)
		m.note(e, Event{Rule: RuleOffsetsRefused, By: r.Client, Request: "TxnOffsetCommit", Before: t.Producer, After: t.Producer, Member: r.Member})
	}
	return Result{}
}
