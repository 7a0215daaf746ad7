package group

import (
	"maps"
	"slices"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/internal/setaside"
)

func (m *Machine) findTopics(r FindTopics) (found TopicsFound) {
	for e := range m.dir.Unsorted() {
		switch {
		case !e.Stored:
		case e.hasPending, e.hadPending && !e.wasLoaded: // groups with pending offsets are loaded when the shard opens, so in the second case the load has failed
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

// removeTopicOffsets deletes a group's offsets of deleted topics. If a topic may return, it sets the offsets aside: it keeps a
// copy in a separate record. It works for groups of all kinds and in all states.
func (m *Machine) removeTopicOffsets(e *entry, r setaside.Remove, out *output) (done setaside.Result) {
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
	kept := map[string][]int32{}
	g.EachPartition(func(topic string, partition int32) {
		o, isCommitted := g.Offset(topic, partition)
		newID, isDeleted := r.Topics[topic]
		if !isDeleted || isCurrent(topic, o) || pending[state.TopicPartition{Topic: topic, Partition: partition}] {
			return
		}
		oldID, canReturn := r.OldIDs[topic]
		if canReturn && newID == [16]byte{} && g.HasPending(topic, partition) {
			done.HasPending = true
			if kept[topic] == nil {
				kept[topic] = []int32{} // write the topic's record even if it saves no offsets, because isHidden looks for that record
			}
			return
		}
		done.Offsets += m.deleteOffset(g, topic, partition, out)
		if canReturn && isCommitted && !isOtherTopic(o.TopicID, oldID) {
			kept[topic] = append(kept[topic], partition)
		}
	})
	for _, topic := range slices.Sorted(maps.Keys(kept)) {
		m.setAside(e, setaside.Topic{Name: topic, ID: r.OldIDs[topic]}, kept[topic], out)
	}
	m.counts.OffsetsDeleted += int64(done.Offsets)
	if done.Offsets > 0 {
		m.checkSoon(e)
	}
	return done
}
