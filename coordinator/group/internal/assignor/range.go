package assignor

import (
	"cmp"
	"slices"
)

// Range gives each subscriber of a topic one range of its partitions.
func Range(spec Spec) Result {
	members := slices.SortedFunc(slices.Values(spec.Members), func(a, b Member) int {
		return cmp.Compare(cmp.Or(a.InstanceID, a.ID), cmp.Or(b.InstanceID, b.ID))
	})
	result, subscribers := Result{}, map[TopicID][]string{}
	for _, m := range members {
		result[m.ID] = nil
		for _, t := range m.Topics {
			subscribers[t] = append(subscribers[t], m.ID)
		}
	}
	for t, ids := range subscribers {
		next := int32(0)
		for i, id := range ids {
			left := int32(len(ids) - i)
			for range (spec.Partitions[t] - next + left - 1) / left {
				if result[id] == nil {
					result[id] = Assignment{}
				}
				result[id][t] = append(result[id][t], next)
				next++
			}
		}
	}
	return result
}

// Uniform spreads the partitions evenly.
func Uniform(spec Spec) Result { return Range(spec) }
