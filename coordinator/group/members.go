package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/classic"
	"github.com/kcoord/kcoord/coordinator/group/internal/consumer"
	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/machine"
)

// members is the part of a group that depends on its kind. The code for offsets, expiry, listing and deletion is the
// same for all kinds. It uses the members through these methods, which classicMembers and consumerMembers implement.
type members interface {
	Kind() groupKind
	// Close stops the timers, and replies to parked requests.
	Close()

	// The next four methods handle requests of the classic protocol. Both kinds of groups can have classic members.
	Join(machine.Token, Join, *output)
	Sync(machine.Token, Sync, *output)
	Heartbeat(Heartbeat) *kmsg.HeartbeatResponse
	Leave(Leave) *kmsg.LeaveGroupResponse
	// Holder returns a member's current generation or epoch, and its protocol if it is a classic member. It returns an error code
	// if the member does not exist or is fenced.
	Holder(id string, instance *string) (generation int32, protocol string, code int16)

	// MayCommit returns an error code if the member must not commit offsets. If unlessOwner is true, the caller still accepts the
	// commit if Owns returns true for each of its partitions (KIP-1251).
	MayCommit(kind.Committer) (code int16, unlessOwner bool)
	Owns(by kind.Committer, topic string, topicID [16]byte, partition int32) bool
	// Committed is called after a member's non-transactional commit was allowed. A classic group then renews the member's
	// session.
	Committed(memberID string)
	// MayFetch returns an error code if the member must not fetch offsets.
	MayFetch(memberID *string, epoch int32) int16
	// Subscribes reports whether a member subscribes to a topic, and whether the members' topics are known.
	Subscribes(topic string) (is, known bool)
	// RetentionStart returns when the retention time of an offset starts, and whether expiry is paused.
	RetentionStart(committed time.Time) (start time.Time, paused bool)
	// Empty reports whether the group has no members. Idle reports whether it has no members and no new member is about
	// to join.
	Empty() bool
	Idle() bool
	MemberCount() int

	State() string
	ProtocolType() string
	Changes() uint64 // grows when the state or the members change
	Observe() Observed
	Needs() kind.Needs
	ReportSize() int  // size of the stored report about the latest rebalance, in bytes
	MemberBytes() int // memory that counts against Config.MaxMemberBytes
}

// revive brings a group's members in memory in line with its stored records. If the group was just loaded, revive creates the
// members. It drops the members if the group is in quarantine, or if its records now belong to another kind of group.
func (m *Machine) revive(e *entry) {
	if e.members != nil && (e.quarantined || e.members.Kind() != e.kind) {
		m.close(e)
	}
	if e.members != nil || e.quarantined || !e.Stored {
		return
	}
	m.setSessionGrace(m.env.SessionGrace())
	defer m.setSessionGrace(0)
	switch hard := m.hard.Group(e.id); e.kind {
	case kindClassic:
		e.members = m.noMembers
		if hard.Classic() != nil {
			e.members = &classicMembers{classic.Load(&m.step, e.id, hard.Classic()), &m.step}
		}
	case kindConsumer:
		e.members = &consumerMembers{consumer.Load(&m.consumers, hard), m}
	}
	m.countMembers(e)
	if !e.idle() {
		m.dir.Keep(e)
	}
}

func (m *Machine) setSessionGrace(grace time.Duration) {
	grace = grace.Truncate(time.Millisecond)
	m.step.SessionGrace, m.consumers.SessionGrace = grace, grace
}

// Refusal reports a request that would have exceeded Config.MaxMemberBytes.
type Refusal = kind.Refusal

// MemberBytes returns how many bytes of memory the members of the machine's groups take. It must not be called during a step.
func (m *Machine) MemberBytes() int { return m.memberBytes }

// countMembers updates MemberBytes after the members of a group may have changed.
func (m *Machine) countMembers(e *entry) {
	bytes := 0
	if e.members != nil {
		bytes = e.members.MemberBytes()
	}
	m.memberBytes += bytes - e.memberBytes
	e.memberBytes = bytes
}

// create makes a group exist in memory when it gets its first offset. It becomes a classic group without members.
func (m *Machine) create(e *entry) {
	if e.members == nil && e.isSupported() {
		e.members = m.noMembers
	}
}

// close removes the members from memory.
func (m *Machine) close(e *entry) {
	if e.members != nil {
		e.members.Close()
		e.members = nil
		m.countMembers(e)
	}
}

// deleteMembers deletes everything of a group except its offsets.
func (m *Machine) deleteMembers(e *entry, out *output) {
	m.writeTombstones(e, out)
	m.close(e)
}

// writeTombstones writes a tombstone for each record of a group except its offsets. It writes nothing for a group that has only
// offsets.
func (m *Machine) writeTombstones(e *entry, out *output) {
	g := m.hard.Group(e.id)
	if g == nil {
		return
	}
	if tombstones := consumer.Tombstones(g); len(tombstones) > 0 {
		out.Records, m.isUnlimited = append(out.Records, tombstones...), true
	}
	if g.Classic() != nil {
		out.Record(state.Record{Kind: state.KindGroup, Group: e.id, Tombstone: true})
	}
}

// isSubscribed reports whether any member subscribes to the topic. If the subscriptions are unknown, it assumes that a group with
// the protocol type "consumer" subscribes to every topic. The group keeps its offsets of subscribed topics.
func isSubscribed(g members, topic string) bool {
	is, known := g.Subscribes(topic)
	return is || !known && g.ProtocolType() == kind.ConsumerProtocol
}
