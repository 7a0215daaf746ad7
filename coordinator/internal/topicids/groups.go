package topicids

import (
	"slices"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/internal/adoption/owners"
	"github.com/kcoord/kcoord/coordinator/internal/setaside"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/storage"
)

// groupsWith returns the groups of a shard that may have offsets of some topics, without loading any group.
//
// The shard checks the groups in memory, and groupsWith then scans the disk for the others. The scan misses no offset, because a
// group is evicted from memory only when its records are durable.
func groupsWith(s shards.Group, topics map[string][16]byte) ([]string, error) {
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

// groupsWithSetAside finds the offsets that a shard hides because their topics seem deleted. It returns those topics by group. It
// includes only the topics that isWanted accepts, and loads no group.
func groupsWithSetAside(s shards.Group, isWanted func(setaside.Topic) bool) (map[string][]setaside.Topic, error) {
	byGroup := map[string][]setaside.Topic{}
	err := owners.Keys(s.PrivateKeys).Parse(ownership.RecordPrefix, func(id, label string) {
		if t, ok := setaside.ParseLabel(label); ok && isWanted(t) {
			byGroup[id] = append(byGroup[id], t)
		}
	})
	return byGroup, err
}

// askGroups sends a request of package setaside to some groups of a shard, and adds up the results.
func askGroups(s shards.Group, ids []string, request func(id string) group.Request) (sum setaside.Result, _ error) {
	responses, err := shards.AskEach(s, ids, request)
	for _, resp := range responses {
		result := resp.(setaside.Result)
		sum.Offsets += result.Offsets
		sum.HasPending = sum.HasPending || result.HasPending
	}
	return sum, err
}
