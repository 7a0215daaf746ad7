package consumer

import (
	"time"

	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
)

// MayCommit checks the member that commits offsets. The result unlessOwner is true if the commit has an old member epoch. In that
// case the caller ignores the error code if Group.Owns returns true for all partitions of the commit.
func (g *Group) MayCommit(c kind.Committer) (code int16, unlessOwner bool) {
	mb := g.members[c.MemberID]
	switch {
	case c.Epoch < 0 && g.Empty():
		return none, false // the commit is from an operator, or from a consumer that chooses its partitions itself
	case c.Transactional && c.Epoch == -1 && c.MemberID == "" && c.Instance == nil:
		return none, false // the commit is from an old client; the state machine applies its LegacyPolicy
	case mb == nil:
		return unknownMemberID, false
	case c.PredatesEpoch && !mb.isClassic():
		return unsupportedVersion, false
	}
	return mb.checkEpoch(c.Epoch), c.Epoch < mb.epoch
}

// Owns reports whether a member has had a partition without interruption since the epoch of its commit (KIP-1251). The
// topic's id may be zero.
func (g *Group) Owns(c kind.Committer, topic string, id [16]byte, number int32) bool {
	if id == ([16]byte{}) {
		t, _ := g.s.Catalog().ByName(topic)
		id = t.ID
	}
	mb := g.members[c.MemberID]
	h, found := mb.assigned.find(partition{id, number})
	if !found {
		h, found = mb.revoking.find(partition{id, number})
	}
	return found && h.since <= c.Epoch
}

// MayFetch checks the member that fetches offsets. Requests from operators and classic members have no member id.
func (g *Group) MayFetch(memberID *string, epoch int32) int16 {
	switch {
	case memberID == nil && epoch <= 0:
		return none
	case memberID == nil || g.members[*memberID] == nil:
		return unknownMemberID
	}
	return g.members[*memberID].checkEpoch(epoch)
}

func (mb *member) checkEpoch(epoch int32) int16 {
	switch {
	case epoch == mb.epoch:
		return none
	case mb.isClassic():
		return illegalGeneration
	}
	return staleMemberEpoch
}

// Subscribes reports whether a member subscribes to a topic.
func (g *Group) Subscribes(topic string) bool { return g.topics[topic] > 0 }

// RetentionStart returns when the retention time of an offset starts: when it was committed, or when the group became
// empty if that is later. Expiry is paused while the topics of a regular expression are not known.
func (g *Group) RetentionStart(committed time.Time) (start time.Time, paused bool) {
	if g.Empty() && g.metaWritten.After(committed) {
		return g.metaWritten, false
	}
	return committed, len(g.resolved) < len(g.patterns)
}

// RestartRetention makes the retention time of an empty group start now.
func (g *Group) RestartRetention() { g.putEpoch(g.meta.Epoch, g.meta.MetadataHash) }
