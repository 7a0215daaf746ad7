package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/classic"
)

// members is the part of a group that depends on its kind. The code for offsets, expiry, listing and deletion is the
// same for all kinds. It uses the members through these methods. Package classic implements them for classic groups.
type members interface {
	// MayCommit returns an error code if the member must not commit offsets.
	MayCommit(memberID string, instance *string, generation int32, transactional bool) int16
	// Topics returns the topics to which the members subscribe, if they are known.
	Topics() (topics map[string]struct{}, known bool)
	// RetentionStart returns when the retention time of an offset starts, and whether expiry is paused.
	RetentionStart(committed time.Time) (start time.Time, paused bool)
	// Empty reports whether the group has no members. Idle reports whether it has no members and no new member is about
	// to join.
	Empty() bool
	Idle() bool

	State() string
	ProtocolType() string
	Changes() uint64 // grows when the state or the members change
	Describe() (description *kmsg.DescribeGroupsResponseGroup, generation int32)
	LatestRebalance() Rebalance // zero if there was none since the group was loaded
	ReportSize() int            // size of the stored report about the latest rebalance, in bytes
	MemberBytes() int           // memory that counts against Config.MaxMemberBytes
}

// classic returns the members as a classic group, or nil if there are none in memory.
func (e *entry) classic() *classic.Group {
	g, _ := e.members.(*classic.Group)
	return g
}

// revive makes the soft state match the hard state. It creates the members of a group that was loaded, and closes a
// group that is in quarantine or is not supported.
func (m *Machine) revive(e *entry) {
	switch {
	case e.quarantined || !e.isSupported():
		m.close(e)
	case e.members == nil && e.Stored:
		e.members = classic.Load(&m.step, e.id, m.hard.Group(e.id).Classic())
		m.countMembers(e)
	}
}

// Refusal reports a request that would have exceeded Config.MaxMemberBytes.
type Refusal = classic.Refusal

// MemberBytes returns the memory of the machine's members. It must not be called during a step.
func (m *Machine) MemberBytes() int { return m.memberBytes }

// ShareMemberLimit applies Config.MaxMemberBytes to several machines. The function total returns the sum of their
// MemberBytes. Like the time, it is an input of the machine.
func (m *Machine) ShareMemberLimit(total func() int) { m.step.UsedMemberBytes = total }

// countMembers updates MemberBytes after the members of a group may have changed.
func (m *Machine) countMembers(e *entry) {
	bytes := 0
	if e.members != nil {
		bytes = e.members.MemberBytes()
	}
	m.memberBytes += bytes - e.memberBytes
	e.memberBytes = bytes
}

// create creates a group in memory, for its first member or offset.
func (m *Machine) create(e *entry) {
	if e.members == nil && e.isSupported() {
		e.members = classic.New(e.id, m.now)
	}
}

// close removes the members from memory.
func (m *Machine) close(e *entry) {
	if g := e.classic(); g != nil {
		g.Close(&m.step)
		e.members = nil
		m.countMembers(e)
	}
}

// isSubscribed reports whether a member may have subscribed to the topic. The group's offsets of such a topic are kept.
func isSubscribed(g members, topic string) bool {
	topics, known := g.Topics()
	if !known {
		return g.ProtocolType() == consumerProtocol
	}
	_, is := topics[topic]
	return is
}
