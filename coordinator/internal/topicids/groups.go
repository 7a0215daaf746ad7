package topicids

import (
	"slices"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/storage"
)

// groupsWith returns the groups of a shard that may have offsets of some topics. It loads none of them.
//
// A group leaves memory only when its records are durable. So the scan sees all offsets that such a group had when the
// shard answered.
func groupsWith(s *shards.Group, topics map[string][16]byte) ([]string, error) {
	found, err := shards.Ask[group.TopicsFound](s, group.Request(group.FindTopics{Topics: topics}))
	if err != nil || len(found.OnDisk) == 0 {
		return found.Candidates, err
	}
	var codec state.Codec
	ids, latest := found.Candidates, -1
	err = s.ScanBodies(found.OnDisk, func(i int, _ storage.Offset, r storage.Record) {
		if i == latest {
			return
		}
		rec := codec.Decode(r)
		if _, has := topics[rec.Topic]; has && rec.Kind == state.KindOffset {
			ids, latest = append(ids, found.OnDisk[i]), i
		}
	})
	slices.Sort(ids)
	return ids, err
}
