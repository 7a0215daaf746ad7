package restore

import (
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// Partition is a partition of a topic.
type Partition = entity.TopicPartition

func partitionOf(c history.Change) Partition { return entity.PartitionOf(c.Topic, c.Partition) }

// Target is the position to which a partition goes back. The offset history.None deletes its offset.
type Target struct {
	history.Position
	// KnownAt is a time at which the partition had this position.
	KnownAt time.Time
	// IsSample means that the position is only the last one known before the requested time, for example from a periodic sample.
	// So at the requested time, the group may already have had a higher offset.
	IsSample bool
	// IsStart means that the target is the start of the log. The other fields are then meaningless.
	IsStart bool
}

// Result has the positions to which the offsets of partitions are to be set. Its lists are sorted.
type Result struct {
	Targets map[Partition]Target
	// Reverses is the change that is undone by setting the offsets in Targets. Its field Count is the number of requests that
	// made this change. In a result of At, Reverses is zero.
	Reverses history.Event
	// Continued lists the partitions in Targets whose offset has moved again since the reversed change.
	Continued []Partition
	// The partitions in the next three lists have no entry in Targets.
	CaughtUp []Partition // the change moved them back, and the consumers have read those records again
	Created  []Partition // partitions that got their first offset from the change in Reverses, and whose offset has moved since
	Unknown  []Partition // the function At does not know their positions at the requested time
	// Candidates lists the changes that the operator may mean, oldest first, if Undo cannot choose one. The other fields are zero
	// then.
	Candidates []history.Event
	// Nearby is a change that affected other partitions shortly before the change in Reverses. It is zero if there was none.
	Nearby history.Event
}

// Changes are the kinds of events that Undo can reverse.
var Changes = history.KindsOf(history.OffsetChanges)

func isTopicDeletion(e history.Event) bool { return e.Origin() == history.TopicDeleted }

func sorted(changes map[Partition]history.Change) []history.Change {
	return slices.SortedFunc(maps.Values(changes), func(a, b history.Change) int { return partitionOf(a).Compare(partitionOf(b)) })
}

func isEnd(e history.Event) bool {
	return e.Kind == history.GroupDeleted || e.Kind == history.GroupExpired
}

func mayBeExpiry(e history.Event) bool {
	return e.Origin() == history.Expiry || hasNoAuthor(e)
}

// hasNoAuthor reports whether an event at the broker names no client and is not a commit. The broker itself may have made such a
// change.
func hasNoAuthor(e history.Event) bool {
	return e.Source != history.Coordinated && !e.IsCommit && e.By == history.Actor{}
}

// Deleted returns the last offsets that a group had before its latest deletion or expiry. Result.Reverses is zero if the group
// was never deleted and has never expired.
//
// A group's offsets expire one by one, and the group itself expires soon after the last of them. So Deleted searches the events
// backward, starting at the group's deletion or expiry. It takes the offsets that the group lost last. If those may have expired,
// it adds the offsets that expired earlier. The broker does not say why it has removed an offset, so every removal without a
// known author may be an expiry.
func Deleted(events []history.Event, current map[Partition]int64) Result {
	r := Result{Targets: map[Partition]Target{}}
	lost, isSeen := map[Partition]history.Change{}, map[Partition]bool{}
	var last history.Event // the latest event that took offsets away
	for _, e := range slices.Backward(events) {
		if r.Reverses.Kind == 0 && isEnd(e) {
			r.Reverses = e
		}
		if r.Reverses.Kind == 0 || !slices.Contains(Changes, e.Kind) {
			continue
		}
		isSameStep := e.Kind == last.Kind && e.At.Equal(last.At)
		if last.Kind != 0 && isEnd(e) && !isSameStep {
			break // e ended an earlier group with the same id
		}
		counts := last.Kind == 0 || isSameStep || (mayBeExpiry(e) && mayBeExpiry(last))
		for _, c := range e.Changes {
			p := partitionOf(c)
			if counts && !isSeen[p] && c.After.Offset == history.None && c.Before.Offset >= 0 && !isTopicDeletion(e) {
				lost[p], r.Targets[p] = c, Target{Position: c.Before, KnownAt: e.At}
				if last.Kind == 0 {
					last = e
				}
			}
			isSeen[p] = true
		}
	}
	r.Reverses.Changes = sorted(lost)
	for _, c := range r.Reverses.Changes {
		if now, has := current[partitionOf(c)]; has && now != c.Before.Offset {
			r.Continued = append(r.Continued, partitionOf(c))
		}
	}
	return r
}

// Missing returns the partitions that have lost their offsets, and that r does not restore. The argument r is a result of Undo or
// Deleted.
//
// Missing normally ignores losses from before the change r.Reverses. It includes them if that change removed offsets too. Offsets
// expire one by one, so all these removals may be parts of one loss.
func Missing(events []history.Event, r Result, current map[Partition]int64) []Partition {
	reversesLoss := slices.ContainsFunc(r.Reverses.Changes, losesOffset)
	missing := map[Partition]bool{}
	for _, e := range events {
		if !slices.Contains(Changes, e.Kind) || e.Origin() == history.Undone || (e.At.Before(r.Reverses.At) && !reversesLoss) {
			continue
		}
		for _, c := range e.Changes {
			p := partitionOf(c)
			_, hasOffset := current[p]
			_, hasTarget := r.Targets[p]
			if losesOffset(c) && !hasOffset && !hasTarget {
				missing[p] = true
			}
		}
	}
	return slices.SortedFunc(maps.Keys(missing), Partition.Compare)
}

func losesOffset(c history.Change) bool { return c.Before.Offset >= 0 && c.After.Offset < 0 }
