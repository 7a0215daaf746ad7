package restore

import (
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

// BeforeRefusals returns the last known offsets that a group had before the time began. That is when a producer whose commits
// were refused began its work. The group may already have reached all offsets of a refused commit by then. In that case, the
// result has the offsets from before the group reached them.
//
// A transaction can take back an auto-commit. So if a later event sets a lower offset, the result has that lower offset. The
// result omits a topic that was deleted and created again, which is the case if idOf returns a different id.
func BeforeRefusals(events []history.Event, began time.Time, refusals map[int64]map[Partition]int64, idOf func(topic string) [16]byte) map[Partition]int64 {
	before := events
	if i := slices.IndexFunc(events, func(e history.Event) bool { return !e.At.Before(began) }); i >= 0 {
		before = events[:i]
	}
	end := len(before)
	for _, refused := range refusals {
		end = min(end, countBefore(before, refused))
	}
	known, _ := lastKnown(events[:end])
	offsets := map[Partition]int64{}
	for p, t := range known {
		if !IsOtherTopic(t.TopicID, idOf(p.Topic)) {
			offsets[p] = t.Offset
		}
	}
	for _, e := range events[end:] {
		for _, c := range e.Changes {
			if offset, isKnown := offsets[partitionOf(c)]; isKnown {
				offsets[partitionOf(c)] = min(offset, c.After.Offset)
			}
		}
	}
	return offsets
}

// countBefore returns the number of events before the group reached all offsets in refused. If the group reached them, fell back
// and reached them again, the last time counts. The result is len(events) if the group is still below one of these offsets.
func countBefore(events []history.Event, refused map[Partition]int64) (count int) {
	notReached := maps.Clone(refused)
	for i, e := range events {
		for _, c := range e.Changes {
			p := partitionOf(c)
			if offset, isRefused := refused[p]; isRefused && c.After.Offset < offset {
				notReached[p] = offset
			} else {
				delete(notReached, p)
			}
		}
		if len(notReached) > 0 {
			count = i + 1
		}
	}
	return count
}
