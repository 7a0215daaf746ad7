package restore

import (
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

// Identity says whether an old position belongs to the current topic of that name, or to an earlier topic that was deleted.
type Identity uint8

const (
	UnknownTopic Identity = iota
	SameTopic
	OtherTopic
)

// IdentityOf compares two topic ids. An unknown id proves nothing.
func IdentityOf(then, now [16]byte) Identity {
	switch {
	case then == [16]byte{} || now == [16]byte{}:
		return UnknownTopic
	case then == now:
		return SameTopic
	}
	return OtherTopic
}

// Identities tells for each target whether its offset belongs to the current topic of that name, or to a deleted one. The
// function idOf returns the id of the current topic.
//
// Brokers before Kafka 4.2 store no topic ids with offsets. But a coordinator deletes the offsets of a deleted topic. So if a
// partition has had an offset the whole time, its topic is still the same.
func Identities(events []history.Event, targets map[Partition]Target, current map[Partition]int64, idOf func(topic string) [16]byte) map[Partition]Identity {
	events = withRisingTimes(events)
	var lostUntil time.Time
	for _, e := range events {
		if e.EndsLostTime() {
			lostUntil = e.At
		}
	}
	found, deletedAt := map[Partition]Identity{}, TopicDeletions(events)
	undecided := map[Partition]bool{}
	for p, t := range targets {
		found[p] = IdentityOf(t.TopicID, idOf(p.Topic))
		if at, isDeleted := deletedAt[p.Topic]; isDeleted && !at.Before(t.KnownAt) {
			found[p] = OtherTopic
		}
		if found[p] == UnknownTopic && lostUntil.Before(t.KnownAt) {
			undecided[p] = true
		}
	}
	for _, e := range events {
		for _, c := range e.Changes {
			p := partitionOf(c)
			if !undecided[p] || e.At.Before(targets[p].KnownAt) {
				continue
			}
			found[p] = IdentityOf(c.Before.TopicID, idOf(p.Topic))
			mayHideDeletion := !e.Since.IsZero() && c.After.Offset < c.Before.Offset
			if found[p] != UnknownTopic || c.After.Offset < 0 || mayHideDeletion {
				delete(undecided, p)
			}
		}
	}
	for p := range undecided {
		if _, hasOffset := current[p]; hasOffset {
			found[p] = SameTopic
		}
	}
	return found
}

// TopicDeletions returns, for each topic that the events show as deleted, the time of its latest deletion event.
func TopicDeletions(events []history.Event) map[string]time.Time {
	deleted := map[string]time.Time{}
	for _, e := range events {
		for _, c := range e.Changes {
			if isTopicDeletion(e) {
				deleted[c.Topic] = e.At
			}
		}
	}
	return deleted
}
