package topicids

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/internal/setaside"
	"github.com/kcoord/kcoord/coordinator/shard"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
)

// topicShard holds one record for each topic name. It also holds records about topics that seem deleted: see marks.go and
// absent.go. Kafka's clients never see this shard.
const topicShard = upgrade.LedgerShard - 1

// topicKeyPrefix does not begin with one of Kafka's record types, so indexes assign the records to no group or transactional id.
const topicKeyPrefix = "kcoord.topic."

// storedTopic records the topic id for a topic name. Offsets whose own records have no topic id count as offsets of this topic.
type storedTopic struct {
	id [16]byte
	// until is the latest commit time of the offsets that are known to belong to this id, in Unix milliseconds. Offsets that were
	// committed later may belong to a newer topic of the same name. Such offsets can come from an earlier release of kcoord, for
	// example if it was the leader during a rolling upgrade.
	until   int64
	cluster string

	// These fields are not stored.
	isCurrent bool // the brokers have shown this id since the node was opened
	isRemoved bool // the topic is absent, and this node has set aside or hidden all its offsets
}

func (t storedTopic) encode() []byte {
	return append(binary.BigEndian.AppendUint64(t.id[:], uint64(t.until)), t.cluster...)
}

func decodeTopic(value []byte) (t storedTopic, ok bool) {
	if len(value) < 24 {
		return t, false
	}
	return storedTopic{id: [16]byte(value), until: int64(binary.BigEndian.Uint64(value[16:])), cluster: string(value[24:])}, true
}

// topicLog is the log of topicShard. Only two kinds of writes wait for a sync and report errors: new topic ids, and the marks
// that say which topics have set-aside offsets. If any other record is lost, offsets of a deleted topic may stay, but no offset
// is deleted wrongly.
type topicLog struct {
	backend storage.Backend

	mu        sync.RWMutex
	log       storage.Log
	end       storage.Offset // the offset after the last appended record; unlike log.End, it does not go back after a failed write
	durable   *wait.Durable[storage.Offset]
	byName    map[string]storedTopic
	marks     map[string][][16]byte     // by topic name: the topic ids whose offsets may be set aside; see marks.go
	absent    map[string]storedTopic    // see absent.go
	forgotten map[string]forgottenTopic // only in memory
}

// forgottenTopic is the last id of a deleted topic.
type forgottenTopic struct {
	id [16]byte
	at time.Time
}

// keepForgotten is how long the id of a deleted topic is remembered. It is longer than transactions usually last.
const keepForgotten = time.Hour

func (l *topicLog) open(backend storage.Backend) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forgotten, l.absent = map[string]forgottenTopic{}, map[string]storedTopic{}
	l.backend, l.byName, l.marks = backend, map[string]storedTopic{}, map[string][][16]byte{}
	if err := l.reopen(); err != nil {
		return err
	}
	compactor, ok := backend.(storage.Compactor)
	if !ok {
		return errors.New("the backend is no storage.Compactor")
	}
	return compactor.Latest(topicShard, func(_ storage.Offset, r storage.Record) error {
		name, isTopic := strings.CutPrefix(string(r.Key), topicKeyPrefix)
		if t, ok := decodeTopic(r.Value); ok && isTopic {
			l.byName[name] = t
		}
		name, isAbsence := strings.CutPrefix(string(r.Key), absenceKeyPrefix)
		if t, ok := decodeTopic(r.Value); ok && isAbsence {
			l.absent[name] = t
		}
		if t, isMark := setaside.ParseLabel(strings.TrimPrefix(string(r.Key), markKeyPrefix)); isMark && r.Value != nil {
			l.marks[t.Name] = append(l.marks[t.Name], t.ID)
		}
		return nil
	})
}

// sync waits until all appended records are durable. After a failure it opens the log again, so that later writes can succeed.
//
// REQUIRES: mu held.
func (l *topicLog) sync() error {
	err := l.durable.Await(context.Background(), l.end)
	if err != nil {
		_ = l.reopen() // if this fails, the next sync fails too, and tries again
	}
	return err
}

func (l *topicLog) reopen() error {
	durable := wait.NewDurable[storage.Offset]()
	log, err := l.backend.Open(topicShard, durable.Report)
	if err == nil {
		l.log, l.end, l.durable = log, log.End(), durable
		durable.Report(l.end, nil) // the backend does not report the records that were already durable
	}
	return err
}

// append does not wait for the disk. If it fails, the next sync fails too.
//
// REQUIRES: mu held.
func (l *topicLog) append(key string, value []byte) error {
	l.end++
	err := l.log.Append([]storage.Record{{Key: []byte(key), Value: value, Time: time.Now()}})
	if err != nil {
		l.durable.Report(0, err)
	}
	return err
}

func (l *topicLog) get(name string) (storedTopic, bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	t, ok := l.byName[name]
	return t, ok
}

func (l *topicLog) lastID(name string) [16]byte {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return cmp.Or(l.byName[name].id, l.forgotten[name].id)
}

// isReady reports whether the stored offsets for a topic name are valid for the topic with this id. That needs three things: the
// id is the stored one, the brokers have confirmed it, and the topic's offsets are not set aside as those of a deleted topic.
func (l *topicLog) isReady(name string, id [16]byte) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	t := l.byName[name]
	return t.isCurrent && t.id == id && !slices.Contains(l.marks[name], id)
}

// see records the id that the brokers show for a topic name. It returns false if a different id is stored for the name. Stored
// ids from another cluster do not count, because an operator who moves a data folder wants to keep its offsets.
func (l *topicLog) see(cluster, name string, id [16]byte) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	t, ok := l.byName[name]
	if !ok || t.cluster != cluster {
		t = storedTopic{id: id, until: time.Now().UnixMilli(), cluster: cluster}
		_ = l.append(topicKeyPrefix+name, t.encode())
	}
	if t.id != id {
		return false
	}
	t.isCurrent, t.isRemoved = true, false
	l.byName[name] = t
	return true
}

func (l *topicLog) noteRemoved(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if t, isStored := l.byName[name]; isStored {
		t.isRemoved = true
		l.byName[name] = t
	}
}

// namesExcept returns the stored topic names that are not keys of listed.
func (l *topicLog) namesExcept(listed map[string][16]byte) (names []string) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for name := range l.byName {
		if _, isListed := listed[name]; !isListed {
			names = append(names, name)
		}
	}
	return names
}

// extend records that the offsets under a topic name belong to its stored topic id, up to the given commit time.
func (l *topicLog) extend(name string, committed time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if t := l.byName[name]; t.isCurrent && t.until < committed.UnixMilli() {
		t.until = committed.UnixMilli()
		l.byName[name] = t
		_ = l.append(topicKeyPrefix+name, t.encode())
	}
}

// replace stores a new topic id for each topic name in ids. A zero id deletes the name's entry. The new ids are durable before an
// offset commit can use them.
func (l *topicLog) replace(cluster string, ids map[string][16]byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := map[string]storedTopic{}
	for name, id := range ids {
		l.endAbsence(name, l.byName[name].id) // if an earlier topic with this name is recorded as absent, delete that record
		var value []byte
		if id != ([16]byte{}) {
			next[name] = storedTopic{id: id, until: time.Now().UnixMilli(), cluster: cluster, isCurrent: true}
			value = next[name].encode()
		}
		_ = l.append(topicKeyPrefix+name, value) // sync returns the error
	}
	if err := l.sync(); err != nil {
		return fmt.Errorf("%w: storing topic ids: %w", shard.ErrFailed, err)
	}
	maps.DeleteFunc(l.forgotten, func(_ string, t forgottenTopic) bool { return time.Since(t.at) > keepForgotten })
	for name := range ids {
		if t, isStored := l.byName[name]; isStored {
			l.forgotten[name] = forgottenTopic{t.id, time.Now()}
		}
		delete(l.byName, name)
	}
	maps.Copy(l.byName, next)
	return nil
}

// topicCodec tells the topic log about each offset that is written without a topic id, including the offsets that a downgrade
// rewrites. The topic log then records that the offset belongs to the stored topic id. It appends this record just before the
// offset is appended, so the two normally share a sync.
type topicCodec struct {
	*state.Codec
	topics *topicLog
}

// Append implements machine.Codec.
func (c topicCodec) Append(key, value []byte, r *state.Record) (k, v []byte, tombstone bool) {
	if r.Kind == state.KindOffset && !r.Tombstone && r.Offset.TopicID == ([16]byte{}) {
		c.topics.extend(r.Topic, r.Offset.Committed)
	}
	return c.Codec.Append(key, value, r)
}
