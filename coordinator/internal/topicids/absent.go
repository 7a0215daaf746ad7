package topicids

import (
	"fmt"
	"time"

	"github.com/kcoord/kcoord/coordinator/shard"
)

// A consumer starts at the offset that it fetches. If that offset belongs to an earlier topic, or is wrongly missing, the
// consumer skips records. So a fetch by name gets an error that clients retry in these situations:
//
//   - No broker answers, or the brokers disagree. This has no time limit. See Verify.
//   - A broker no longer lists the topic, and its deletion is not proven. This has no time limit either.
//   - The offsets were set aside less than maxAbsence ago, and kcoord has not seen a client delete the topic. Afterwards the
//     topic has no offsets, as in Kafka.

// maxAbsence is how long fetches of offsets get a retriable error after their topic has vanished without a known deletion. It is
// half of the time for which Java's consumer retries a blocking call by default.
const maxAbsence = 30 * time.Second

var errInDoubt = fmt.Errorf("%w: the brokers do not show which topic the offsets belong to", shard.ErrLoading)

// isInDoubt reports whether the brokers do not list a topic, although it may still exist.
func (c *Checker) isInDoubt(name string) bool {
	c.expect(name)
	if c.o.Topics.IsMissing(name) {
		return true
	}
	absent, isAbsent := c.stored.absence(name)
	isRecent := isAbsent && time.Since(time.UnixMilli(absent.until)).Abs() < maxAbsence
	// Check SawDeletion now, and not only when the absence begins. kcoord may learn from the brokers that a topic is gone before
	// it sees the response to the client's request that deleted the topic.
	return isRecent && c.o.Topics.ID(name) == [16]byte{} && !c.o.Topics.SawDeletion(absent.id)
}

// expect tells Options.Topics that a stored topic should exist. If the topic was deleted while no coordinator ran, this call
// makes Options.Topics confirm and report the deletion.
func (c *Checker) expect(name string) {
	if t, isStored := c.stored.get(name); isStored && !t.isRemoved && t.cluster == c.o.Topics.ClusterID() {
		c.o.Topics.Expect(name, t.id)
	}
}

// SawDeletion reports whether a client has recently deleted the topic through kcoord. Only the latest topic with this name
// counts.
func (c *Checker) SawDeletion(name string) bool {
	return c.o.Topics != nil && c.o.Topics.SawDeletion(c.LastID(name))
}

// An absence is a record in topicShard about a topic that seems deleted, but may still exist. It holds the id of the latest topic
// with that name. Its value is a storedTopic, in which "until" is the time at which the absence began. The absence is deleted
// together with the topic's mark, which is the record that groups may keep hidden offsets of the topic (see marks.go).

// absenceKeyPrefix is followed by the topic's name.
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

// noteAbsences records that some topics are absent. The records are durable after the next sync.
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

// endAbsence deletes the record that a topic is absent. It keeps a record whose topic id equals the argument keep. If the write
// fails, the next sync reports it.
//
// REQUIRES: mu held.
func (l *topicLog) endAbsence(name string, keep [16]byte) {
	if t, isAbsent := l.absent[name]; isAbsent && t.id != keep {
		delete(l.absent, name)
		_ = l.append(absenceKeyPrefix+name, nil)
	}
}
