package group

import "github.com/kcoord/kcoord/coordinator/group/state"

// deleteTopicOffsets deletes a group's offsets of deleted topics, including pending offsets. It works for groups of all
// kinds and in all states.
func (m *Machine) deleteTopicOffsets(e *entry, r DeleteTopicOffsets, out *output) DeletedOffsets {
	var done DeletedOffsets
	g := m.hard.Group(e.id)
	if g == nil || e.quarantined {
		return done
	}
	// isCurrent reports whether an offset belongs to a new topic that has the name of a deleted one. Such offsets stay.
	isCurrent := func(topic string, o state.Offset) bool {
		if o.TopicID != ([16]byte{}) {
			return o.TopicID == r.Topics[topic]
		}
		until, isLimited := r.Until[topic]
		return isLimited && o.Committed.After(until)
	}
	pending := map[state.TopicPartition]bool{}
	g.EachPending(func(p state.Record) {
		if isCurrent(p.Topic, p.Offset) {
			pending[state.TopicPartition{Topic: p.Topic, Partition: p.Partition}] = true
		}
	})
	g.EachPartition(func(topic string, partition int32) {
		o, _ := g.Offset(topic, partition)
		_, isDeleted := r.Topics[topic]
		if isDeleted && !isCurrent(topic, o) && !pending[state.TopicPartition{Topic: topic, Partition: partition}] {
			done.Offsets += m.deleteOffset(g, topic, partition, out)
		}
	})
	m.counts.OffsetsDeleted += int64(done.Offsets)
	if done.Offsets > 0 {
		m.checkSoon(e)
	}
	return done
}

func refuseDeleteTopicOffsets(DeleteTopicOffsets, int16) DeletedOffsets { return DeletedOffsets{} }
