package topicids

import (
	"fmt"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/shard"
)

// A consumer starts at the offset that it fetches. If that offset belongs to an earlier topic, or is wrongly missing, the
// consumer skips records. kcoord cannot tell which topic has a name in two situations:
//
//   - No broker answers.
//   - The brokers no longer list the topic, and kcoord has not seen a client delete it.
//
// A fetch by name then gets an error that clients retry. After maxDoubt it gets the stored offset, because an error without
// an end would stop applications that Kafka alone keeps running.

// maxDoubt is half of the time for which Java's consumer retries a blocking call by default.
const maxDoubt = 30 * time.Second

var errInDoubt = fmt.Errorf("%w: the brokers do not show which topic the offsets belong to", shard.ErrLoading)

// witness has optional methods of coordinator.Topics. Without them, each reported deletion counts as certain.
type witness interface {
	SawDeletion(id [16]byte) bool
	SilentSince() time.Time
}

// awaitEvidence fails while a fetch is in doubt. Later it gives the fetch the last ids of absent topics, so that the group
// returns the offsets that it has set aside. The argument names lists the topics for which the group has offsets.
func (c *Checker) awaitEvidence(r group.Fetch, names []string) error {
	w, hasWitness := c.o.Topics.(witness)
	if !hasWitness || r.Topics == nil { // consumers name their topics, and a list of offsets starts none
		return nil
	}
	if isRecent(w.SilentSince()) {
		return errInDoubt
	}
	for i := range r.Topics {
		t := &r.Topics[i]
		absent, isAbsent := c.stored.absence(t.Topic)
		if !isAbsent || c.o.Topics.ID(t.Topic) != [16]byte{} || !slices.Contains(names, t.Topic) {
			continue
		}
		if isRecent(time.UnixMilli(absent.until)) {
			return errInDoubt
		}
		t.TopicID = absent.id
	}
	return nil
}

func isRecent(since time.Time) bool { return !since.IsZero() && time.Since(since).Abs() < maxDoubt }

// mayExist reports whether a topic that the brokers no longer list may still exist.
func (c *Checker) mayExist(id [16]byte) bool {
	w, hasWitness := c.o.Topics.(witness)
	return hasWitness && !w.SawDeletion(id)
}

// SawDeletion reports whether a client has recently deleted the latest topic of a name through kcoord.
func (c *Checker) SawDeletion(name string) bool {
	w, hasWitness := c.o.Topics.(witness)
	return hasWitness && w.SawDeletion(c.LastID(name))
}

// An absence is a record in topicShard. It has the id of the latest topic of a name, if that topic may exist although its offsets
// are set aside. Its value is a storedTopic, whose field until is the start of the absence. It ends with the topic's mark.

// absenceKeyPrefix is followed by the name.
const absenceKeyPrefix = "kcoord.absent."

func (l *topicLog) absence(name string) (storedTopic, bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	t, isAbsent := l.absent[name]
	if current, isStored := l.byName[name]; isStored && current.id != t.id {
		return t, false
	}
	return t, isAbsent
}

// noteAbsences appends the records. They are durable after the next sync.
func (l *topicLog) noteAbsences(ids map[string][16]byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, id := range ids {
		if l.absent[name].id == id {
			continue
		}
		t := storedTopic{id: id, until: time.Now().UnixMilli()}
		if err := l.append(absenceKeyPrefix+name, t.encode()); err != nil {
			return fmt.Errorf("%w: storing the ids of absent topics: %w", shard.ErrFailed, err)
		}
		l.absent[name] = t
	}
	return nil
}

// endAbsence deletes the absence of a name, unless it has the id to keep. A failed write shows in the next sync.
//
// REQUIRES: mu held.
func (l *topicLog) endAbsence(name string, keep [16]byte) {
	if t, isAbsent := l.absent[name]; isAbsent && t.id != keep {
		delete(l.absent, name)
		_ = l.append(absenceKeyPrefix+name, nil)
	}
}
