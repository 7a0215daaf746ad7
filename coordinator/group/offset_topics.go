package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/state"
)

// TopicsInDoubt returns the topics of a request that may have been deleted and created again since the group committed its
// offsets. The group must be loaded.
//
// For a Fetch, these are the topics whose offsets the response would contain, and the topics whose offsets are hidden because the
// topics seemed deleted. For a commit, these are the topics in which a partition has no committed offset yet, or gets a lower
// offset or leader epoch.
func (m *Machine) TopicsInDoubt(req Request) (names []string) {
	id, _ := req.Entity()
	g := m.hard.Group(id)
	switch r := req.(type) {
	case Fetch:
		names = fetchedTopics(g, r)
		for _, aside := range m.dir.Find(id).setAsideTopics() {
			if r.Topics == nil || slices.ContainsFunc(r.Topics, func(t kmsg.OffsetFetchRequestGroupTopic) bool { return t.Topic == aside.Name }) {
				names = append(names, aside.Name)
			}
		}
	case Commit:
		for i := range r.Topics {
			t := &r.Topics[i]
			for j := range t.Partitions {
				if p := &t.Partitions[j]; !g.Continues(t.Topic, p.Partition, p.Offset, p.LeaderEpoch) {
					names = append(names, t.Topic)
					break
				}
			}
		}
	case TxnCommit:
		for i := range r.Topics {
			t := &r.Topics[i]
			for j := range t.Partitions {
				if p := &t.Partitions[j]; !g.Continues(t.Topic, p.Partition, p.Offset, p.LeaderEpoch) {
					names = append(names, t.Topic)
					break
				}
			}
		}
	case SetOffsets:
		for _, c := range r.Changes {
			names = append(names, c.Topic)
		}
	}
	return slices.Compact(names)
}

func fetchedTopics(g *state.Group, r Fetch) (names []string) {
	if g == nil {
		return nil
	}
	if r.Topics == nil {
		g.EachOffset(func(topic string, _ int32, _ state.Offset) {
			if len(names) == 0 || names[len(names)-1] != topic {
				names = append(names, topic)
			}
		})
	}
	for i := range r.Topics {
		t := &r.Topics[i]
		hasOffset := func(partition int32) bool {
			_, has := g.Offset(t.Topic, partition)
			return has
		}
		if slices.ContainsFunc(t.Partitions, hasOffset) {
			names = append(names, t.Topic)
		}
	}
	return names
}
