package group

import (
	"slices"

	"github.com/kcoord/kcoord/coordinator/group/state"
)

func (m *Machine) findTopics(r FindTopics) (found TopicsFound) {
	for e := range m.dir.Unsorted() {
		switch {
		case !e.Stored:
		case e.hasPending, e.hadPending && !e.wasLoaded: // a group stays unloaded only if reading it has failed
			found.Candidates = append(found.Candidates, e.id)
		case !e.InMemory:
			found.OnDisk = append(found.OnDisk, e.id)
		case hasTopic(m.hard.Group(e.id), r.Topics):
			found.Candidates = append(found.Candidates, e.id)
		}
	}
	slices.Sort(found.Candidates)
	slices.Sort(found.OnDisk)
	return found
}

func hasTopic(g *state.Group, topics map[string][16]byte) (has bool) {
	if g == nil {
		return false
	}
	g.EachOffset(func(topic string, _ int32, _ state.Offset) {
		if !has {
			_, has = topics[topic]
		}
	})
	return has
}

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
