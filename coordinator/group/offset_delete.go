package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
	"github.com/kcoord/kcoord/coordinator/group/state"
)

// deleteOffsets deletes offsets on an operator's request. It keeps those of topics to which a member subscribes
// (KIP-496), and those of the topics of refused commits.
func (m *Machine) deleteOffsets(e *entry, r DeleteOffsets, out *output) OffsetsDeleted {
	hard, g := m.hard.Group(e.id), e.members
	switch {
	case r.Group == "":
		return deleteOffsetsError(invalidGroupID)
	case hard == nil && g == nil:
		return deleteOffsetsError(groupIDNotFound)
	case g != nil && !g.Empty() && g.ProtocolType() != kind.ConsumerProtocol:
		return deleteOffsetsError(nonEmptyGroup) // kcoord cannot tell which topics the members read
	}
	resp := OffsetsDeleted{OffsetDeleteResponse: kmsg.NewPtrOffsetDeleteResponse()}
	for _, t := range r.Topics {
		topic := kmsg.OffsetDeleteResponseTopic{Topic: t.Topic}
		id, _ := m.listedTopic(t.Topic)
		kept := g != nil && isSubscribed(g, t.Topic) || e.refused.Covers(t.Topic, id)
		for _, p := range t.Partitions {
			code := none
			switch {
			case kept:
				code = groupSubscribedToTopic
			case hard != nil:
				resp.Changes = appendDeletion(resp.Changes, hard, t.Topic, p.Partition)
				m.counts.OffsetsDeleted += int64(m.deleteOffset(hard, t.Topic, p.Partition, out))
			}
			topic.Partitions = append(topic.Partitions, kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition, ErrorCode: code})
		}
		resp.Topics = append(resp.Topics, topic)
	}
	m.checkSoon(e) // a group without offsets may expire
	return resp
}

// deleteOffset deletes the offset of a partition. The offset may be stored under a key of version 0, of version 1, or
// both. Each of these keys gets a tombstone, which also deletes pending offsets. The result is the number of deleted
// offsets: 0 or 1.
func (m *Machine) deleteOffset(g *state.Group, topic string, partition int32, out *output) int {
	legacy, current := g.HasLegacy(topic, partition), g.HasCurrent(topic, partition)
	r := state.Record{Kind: state.KindOffset, Group: g.ID(), Topic: topic, Partition: partition, Tombstone: true}
	if current {
		out.Record(r)
	}
	if legacy {
		r.LegacyKey = true
		out.Record(r)
	}
	if current || legacy {
		return 1
	}
	return 0
}

// appendDeletion appends the deletion of a partition's offset to a list of changes. It appends nothing if the partition
// has no offset.
func appendDeletion(changes []OffsetChange, g *state.Group, topic string, partition int32) []OffsetChange {
	o, ok := g.Offset(topic, partition)
	if !ok {
		return changes
	}
	return append(changes, OffsetChange{Topic: topic, Partition: partition, Expected: o.Offset, New: -1, LeaderEpoch: -1})
}

func deleteOffsetsError(code int16) OffsetsDeleted {
	resp := kmsg.NewPtrOffsetDeleteResponse()
	resp.ErrorCode = code
	return OffsetsDeleted{OffsetDeleteResponse: resp}
}

func refuseDeleteOffsets(_ DeleteOffsets, code int16) OffsetsDeleted { return deleteOffsetsError(code) }
