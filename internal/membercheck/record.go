package membercheck

import (
	"hash/fnv"
	"maps"
	"slices"

	"github.com/kcoord/kcoord/internal/entity"
)

// Label is the label of a Record among the private records of its group.
const Label = "membercheck.refused"

// maxProducers limits Record.Producers. The oldest one makes room, and then counts as restarted.
const maxProducers = 256

// Record has the offsets of a group that were refused because they named no member. An accepted commit removes its partitions.
type Record struct {
	Topics map[string]Topic `json:"topics"`
	Count  int64            `json:"count"` // of all refusals

	// These fields describe the latest refusal.
	At            int64         `json:"at"` // in Unix milliseconds
	By            Client        `json:"by"`
	Members       []Fingerprint `json:"members,omitempty"` // of the group
	IsTxnAtBroker bool          `json:"txnAtBroker,omitempty"`
	// Resumed is the time of the first transactional commit that was accepted since, from a new producer. 0 means none.
	Resumed int64 `json:"resumed,omitempty"`

	// Producers have been refused, and have not started again since.
	Producers []Producer `json:"producers,omitempty"`
}

// Topic has the refused offsets of a topic.
type Topic struct {
	ID         [16]byte   `json:"id"`
	Partitions partitions `json:"partitions"`
}

// Partition has the refused offsets of a partition.
type Partition struct {
	// Accepted is the committed offset at the latest refusal, or -1.
	Accepted int64
	Lowest   int64
	Highest  int64
	Latest   int64
	// First and Since are Record.Count and Record.At of the partition's first refusal.
	First int64
	Since int64
	// WasFetched means that a client has read the committed offset since the partition's latest refusal.
	WasFetched bool
	// IsInDoubt means that a pending offset was accepted in doubt. Its marker has not committed it yet.
	IsInDoubt bool
}

// Producer is a transactional producer.
type Producer struct {
	Name Fingerprint `json:"name"` // of its transactional id
	ID   int64       `json:"id"`   // -1 if the broker owns the transactional id
	// NextEpoch is the epoch of its next transaction, unless it starts again. Transaction version 2 raises it each time.
	NextEpoch int16 `json:"epoch"`
}

// Fingerprint stands for an id, which may be long.
type Fingerprint uint64

// FingerprintOf returns the same value in all releases.
func FingerprintOf(id string) Fingerprint {
	h := fnv.New64a()
	h.Write([]byte(id))
	return Fingerprint(h.Sum64())
}

// All visits the partitions in order. The visitor may change or forget its partition.
func (r *Record) All(visit func(entity.TopicPartition, *Partition) bool) {
	for _, topic := range slices.Sorted(maps.Keys(r.Topics)) {
		partitions := r.Topics[topic].Partitions
		for _, number := range slices.Sorted(maps.Keys(partitions)) {
			if !visit(entity.PartitionOf(topic, number), partitions[number]) {
				return
			}
		}
	}
}

// Find returns nil if no offset of the partition was refused.
func (r *Record) Find(tp entity.TopicPartition) *Partition {
	return r.Topics[tp.Topic].Partitions[tp.Number]
}

// Forget deletes the refused offsets of a partition.
func (r *Record) Forget(tp entity.TopicPartition) {
	partitions := r.Topics[tp.Topic].Partitions
	delete(partitions, tp.Number)
	if len(partitions) == 0 {
		delete(r.Topics, tp.Topic)
	}
}

// HasRecords is false if the application has only repeated the committed offset, or an earlier one.
func (p *Partition) HasRecords() bool { return p.Highest > max(p.Accepted, 0) }

// Refuse adds the offsets of a refused commit.
func (r *Record) Refuse(c *Commit, by Client) {
	r.Count++
	r.At, r.By, r.Members = c.At.UnixMilli(), by.clone(), c.Members
	r.IsTxnAtBroker, r.Resumed = c.Producer.ID < 0, 0
	r.setProducer(c.Producer)
	for _, o := range c.Offsets {
		p := r.current(o)
		if p == nil {
			p = &Partition{First: r.Count, Since: r.At, Accepted: o.Accepted}
			if t, has := r.Topics[o.Topic]; !has || isOtherTopic(t.ID, o.TopicID) {
				r.Topics[o.Topic] = Topic{ID: o.TopicID, Partitions: partitions{}}
			}
			r.Topics[o.Topic].Partitions[o.Number] = p
		}
		p.Accepted, p.Latest, p.WasFetched = o.Accepted, o.Offset, false
		switch {
		case !p.HasRecords():
			p.Lowest, p.Highest = o.Offset, o.Offset
		case o.Offset > o.Accepted:
			p.Lowest, p.Highest = min(p.Lowest, o.Offset), max(p.Highest, o.Offset)
		}
	}
}

// current is like Find, but ignores the offsets of an earlier topic with the same name.
func (r *Record) current(o Offset) *Partition {
	if isOtherTopic(r.Topics[o.Topic].ID, o.TopicID) {
		return nil
	}
	return r.Find(o.TopicPartition)
}

func isOtherTopic(a, b [16]byte) bool {
	var unknown [16]byte
	return a != b && a != unknown && b != unknown
}

func (r *Record) setProducer(p Producer) {
	r.Producers = slices.DeleteFunc(r.Producers, func(other Producer) bool { return other.Name == p.Name })
	r.Producers = append(r.Producers[max(len(r.Producers)+1-maxProducers, 0):], p)
}

// Reset notes that an operator has chosen an offset. The application then counts as restarted, so that it can go on
// even if it never fetches offsets. Its next commit may still be in doubt.
func (r *Record) Reset(tp entity.TopicPartition, offset int64) {
	p := r.Find(tp)
	if p == nil {
		return
	}
	p.Accepted, p.WasFetched, r.Producers = offset, true, nil
	if !p.HasRecords() {
		r.Forget(tp)
	}
}
