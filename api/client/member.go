package client

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ConsumerGroupMetadata identifies a group member in a generation of its group. Only MetadataOf creates it, so the
// member exists or has existed.
type ConsumerGroupMetadata interface {
	Group() string
	// Generation returns the group's generation. With the consumer protocol (KIP-848), it returns the member epoch.
	Generation() int32
	MemberID() string
	// InstanceID returns the group.instance.id, and false for dynamic members.
	InstanceID() (id string, static bool)

	isMember()
}

// ErrNoMember means that a client has no group, or has not joined it yet.
var ErrNoMember = errors.New("client: the consumer is not a member of a group")

// MetadataOf returns the current member and generation of a consumer. Call it after polling records and before allowing a
// rebalance. The result then identifies the generation in which the records were read. After the next rebalance, kcoord refuses
// commits with this metadata. With the consumer protocol, kcoord still accepts them for the partitions that the member has kept
// (KIP-1251).
func MetadataOf(consumer *kgo.Client) (ConsumerGroupMetadata, error) {
	group, _ := consumer.OptValue(kgo.ConsumerGroup).(string)
	id, generation := consumer.GroupMetadata()
	if group == "" || id == "" || generation <= 0 { // generations and member epochs start at 1
		return nil, ErrNoMember
	}
	m := &groupMember{group: group, id: id, generation: generation}
	if values := consumer.OptValues(kgo.InstanceID); len(values) == 2 && values[1] == true {
		m.instance, _ = values[0].(string)
		m.static = true
	}
	return m, nil
}

type groupMember struct {
	group, id, instance string
	static              bool
	generation          int32
}

func (m *groupMember) Group() string              { return m.group }
func (m *groupMember) Generation() int32          { return m.generation }
func (m *groupMember) MemberID() string           { return m.id }
func (m *groupMember) InstanceID() (string, bool) { return m.instance, m.static }
func (m *groupMember) isMember()                  {}
