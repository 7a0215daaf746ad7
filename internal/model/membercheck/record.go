package membercheck

import (
	"bytes"
	"encoding/json"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/codec/varint"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// Label is the label of a Record among the private records of its group.
const Label = "membercheck.refused"

// EmptyGuard returns the value of the record ownership.Guard while the guarded group has no refusals. See Record.HasConsumers.
func EmptyGuard(hasConsumers bool) []byte {
	if hasConsumers {
		return []byte(`{"consumers":true}`)
	}
	return []byte("{}")
}

// MaxProducers limits Record.Producers. At the limit, the oldest producer is dropped, and the cure does not fence it.
const MaxProducers = 256

// Record describes the commits of a group that were refused because they named no member. Its times are in Unix milliseconds.
type Record struct {
	Topics map[string]Topic `json:"topics"` // the topics that the refused commits name
	Count  int64            `json:"count"`  // the number of all refused commits
	// Since is the time of the first refusal. It is 0 if a release up to 0.8.0 has written the record. Such a release may have
	// accepted commits that passed the refused records.
	Since int64 `json:"since,omitempty"`

	// These fields describe the latest refusal.
	At            int64  `json:"at"`
	By            Client `json:"by"`
	IsTxnAtBroker bool   `json:"txnAtBroker,omitempty"`

	Producers []Producer `json:"producers,omitempty"`
	// Inputs has the topics to which the group's members subscribed at the first refusal.
	Inputs []string `json:"inputs,omitempty"`
	// IsPreceded means that an auto-commit may have stored the offsets of the refused records before the refusal.
	IsPreceded bool `json:"preceded,omitempty"`
	// Began is set only by releases up to 0.8.0. It is the time at which the refused producers started or last committed.
	Began int64 `json:"began,omitempty"`
	// IsGuarded means that the broker owns the group, but kcoord still checks its transactional commits.
	IsGuarded bool `json:"guarded,omitempty"`
	// HasConsumers means that the guarded group is not a streams group.
	HasConsumers bool `json:"consumers,omitempty"`
}

// Topic is a topic of a refused commit.
type Topic struct {
	ID [16]byte `json:"id"`
	// IsExact means that transactions had written all of the group's offsets of this topic at its first refusal. That stays true,
	// because the group accepts no other commits. Kafka's records do not show it, so kcoord would forget it in a restart.
	IsExact bool `json:"exact,omitempty"`
	// Earlier is set only by releases up to 0.8.0: see Record.EarlierOffsets.
	Earlier []byte `json:"partitions,omitempty"`
}

// Producer is a refused producer.
type Producer struct {
	Name Fingerprint `json:"name"` // the hash of the producer's transactional id
	ID   int64       `json:"id"`   // -1 if the broker owns the transactional id
	// NextEpoch is the epoch of the producer's next transaction, unless the producer restarts. Transaction version 2 raises the
	// epoch with each transaction.
	NextEpoch int16 `json:"epoch"`
}

// Fingerprint is a hash of an id. Records store it in place of the id, which may be long.
type Fingerprint uint64

// FingerprintOf hashes an id. It returns the same value in all releases, because records store the result.
func FingerprintOf(id string) Fingerprint {
	h := fnv.New64a()
	h.Write([]byte(id))
	return Fingerprint(h.Sum64())
}

// Decode is the reverse of Encode. It returns nil for nil and for an EmptyGuard. For an unreadable value, it returns a Record without
// topics, which only a cure removes.
func Decode(value []byte) *Record {
	if value == nil || bytes.Equal(value, EmptyGuard(false)) || bytes.Equal(value, EmptyGuard(true)) {
		return nil
	}
	r := new(Record)
	if json.Unmarshal(value, r) != nil || r.Topics == nil {
		return &Record{Topics: map[string]Topic{}}
	}
	return r
}

// Encode returns the stored form of the record.
func (r *Record) Encode() []byte {
	value, _ := json.Marshal(r) // cannot fail for these types
	return value
}

// TopicIDs returns the current id of a topic, or zero if that is unknown. It returns false if the topic does not exist.
type TopicIDs func(name string) (id [16]byte, exists bool)

// Covers reports whether a refused commit has named a topic. An earlier topic of the same name does not count. The id may be
// zero, and r may be nil.
func (r *Record) Covers(name string, id [16]byte) bool {
	if r == nil {
		return false
	}
	t, has := r.Topics[name]
	return has && (t.ID == id || t.ID == [16]byte{} || id == [16]byte{})
}

// IsInForce reports whether one of the record's topics still exists. r may be nil.
func (r *Record) IsInForce(current TopicIDs) bool {
	if r == nil {
		return false
	}
	for name, t := range r.Topics {
		id, exists := current(name)
		if exists && r.Covers(name, id) || t.ID == [16]byte{} { // the cluster's topic list never includes a topic without an id
			return true
		}
	}
	return false
}

// Refuse notes a refused commit. The caller then adds the commit's new topics with SetTopic.
func (r *Record) Refuse(now time.Time, by Client, producer Producer) {
	r.Count++
	r.At, r.By, r.IsTxnAtBroker = now.UnixMilli(), by, producer.ID < 0
	r.Producers = slices.DeleteFunc(r.Producers, func(p Producer) bool { return p.Name == producer.Name })
	r.Producers = append(r.Producers[max(len(r.Producers)+1-MaxProducers, 0):], producer)
}

// SetTopic adds or replaces a topic.
func (r *Record) SetTopic(name string, t Topic) {
	r.Topics[name] = t
	r.IsPreceded = r.IsPreceded || !t.IsExact
}

// TopicNames returns the sorted names of the record's topics.
func (r *Record) TopicNames() []string { return slices.Sorted(maps.Keys(r.Topics)) }

// IsExact reports whether a stored offset of a topic is known to come from a transaction that has passed no refused record.
// isFromTxn says whether the group has seen a transaction write that offset.
func (r *Record) IsExact(topic string, isFromTxn bool) bool {
	return r.Topics[topic].IsExact || isFromTxn && r.Since != 0
}

// IsRefused reports whether a producer was refused, and has not started again since.
func (r *Record) IsRefused(transactionalID string, id int64, epoch int16) bool {
	name := FingerprintOf(transactionalID)
	return slices.ContainsFunc(r.Producers, func(p Producer) bool { return p.Name == name && p.ID == id && epoch <= p.NextEpoch })
}

// EarlierOffset is a partition's entry in the Record of a release up to 0.8.0.
type EarlierOffset struct {
	Committed int64 // the offset at the first refusal, or -1
	Refused   int64 // the offset in the refused commit
}

// EarlierOffsets returns the offsets that a release up to 0.8.0 has kept in the record.
func (r *Record) EarlierOffsets() map[entity.TopicPartition]EarlierOffset {
	all := map[entity.TopicPartition]EarlierOffset{}
	for name, t := range r.Topics {
		for in := (varint.Reader{Rest: t.Earlier}); len(in.Rest) > 0 && !in.IsDamaged; {
			var fields [8]int64
			for i := range fields {
				fields[i] = in.Int()
			}
			number, committed, advance := int32(fields[0]), fields[2], fields[3]
			all[entity.PartitionOf(name, number)] = EarlierOffset{committed, committed + advance}
		}
	}
	return all
}
