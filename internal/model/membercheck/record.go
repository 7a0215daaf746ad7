package membercheck

import (
	"cmp"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// Label is the label of a Record among the private records of its group.
const Label = "membercheck.refused"

// MaxProducers limits Record.Producers. At the limit, the oldest producer is dropped, and is then treated as if it had restarted.
const MaxProducers = 256

// Record describes the commits of a group that were refused because they named no member. Its times are in Unix milliseconds.
type Record struct {
	Topics map[string]Topic `json:"topics,omitempty"`
	Count  int64            `json:"count"` // the number of all refused commits

	// These fields describe the latest refusal.
	At            int64  `json:"at"`
	By            Client `json:"by"`
	IsTxnAtBroker bool   `json:"txnAtBroker,omitempty"`
	// Resumed is the time of the first committed transaction after the latest refusal, or 0. For a group that the broker owns, it
	// is when the broker accepted that transaction's offsets.
	Resumed int64 `json:"resumed,omitempty"`

	Producers []Producer `json:"producers,omitempty"`

	// Records that release 0.6.0 has written lack the following fields.

	// Inputs has the topics to which the group's members subscribed at the first refusal.
	Inputs []string `json:"inputs,omitempty"`
	// Began is the earliest time at which one of the refused producers started or last committed. The records that it has read
	// since then may be unprocessed. Began is 0 until Record.Begin has run.
	Began int64 `json:"began,omitempty"`
	// IsPreceded means that the group's offsets may have been too far ahead even before kcoord refused a transaction. An earlier
	// commit, such as an auto-commit, may already have covered the records of that transaction.
	IsPreceded bool `json:"preceded,omitempty"`
	// HasPlainCommit means that a client has advanced an offset outside a transaction after a refusal, as an auto-commit does.
	HasPlainCommit bool `json:"plainCommit,omitempty"`
	// Passed is the time when kcoord first set Partition.IsPassed for any of the group's partitions, or 0. kcoord sets that flag
	// when the committed offset may have skipped unprocessed records, typically because a commit has moved it beyond
	// Partition.WayBack, the offset from before kcoord refused the group's commits.
	Passed int64 `json:"passed,omitempty"`

	// Hold is set while kcoord withholds the group's offsets from consumers. Records of releases up to 0.7.0 lack it, so use
	// IsHeld to find out whether a group is held.
	Hold *Hold `json:"hold,omitempty"`
	// IsGuarded means that the broker owns the group, but kcoord still checks its transactional commits.
	IsGuarded bool `json:"guarded,omitempty"`
}

// Stored returns the stored form of a group's refusals, or nil if it has none.
func Stored(s ownership.Status) []byte {
	if guard := s.Records[ownership.Guard]; s.IsGuarded && string(guard) != NoRefusals {
		return guard
	}
	return s.Records[Label]
}

// Topic holds the Record's entries for the partitions of one topic. Each entry keeps the partition's offset from before kcoord
// refused the group's commits.
type Topic struct {
	ID         [16]byte   `json:"id"`
	Partitions partitions `json:"partitions"`

	// encoded caches the stored form of the topic, including its name. While it is set, other Records may share the slice
	// Partitions, so use Record.edit to change a partition.
	encoded []byte
}

// partitions is sorted by number.
type partitions []Partition

func compareNumbers(a, b Partition) int { return cmp.Compare(a.number, b.number) }

// Partition holds a partition's committed offset from before kcoord refused the group's commits. The group can return to that
// offset without skipping records.
type Partition struct {
	// WayBack is the offset that was committed at the time when this partition was added to the Record, or -1.
	WayBack int64
	// Refused is the offset in the first request that made the Record track the partition: the offset that the client tried to
	// commit.
	Refused int64
	// First says which refused commit made the Record track the partition: 1 for the group's first refused commit, and so on (see
	// Record.Count). It is 0 if a commit outside a transaction did so. In both cases, Since is the time of that commit.
	First, Since int64
	// IsPassed means that the committed offset may have moved past records that the application has not processed.
	IsPassed bool

	number int32
}

// Producer is a refused producer.
type Producer struct {
	Name Fingerprint `json:"name"` // the hash of the producer's transactional id
	ID   int64       `json:"id"`   // -1 if the broker owns the transactional id
	// NextEpoch is the epoch of the producer's next transaction, unless the producer restarts. Transaction version 2 raises the
	// epoch with each transaction.
	NextEpoch int16 `json:"epoch"`
	// HasBegun means that Record.Begin has already recorded when this producer started or last committed.
	HasBegun bool `json:"begun,omitempty"`
}

// Fingerprint is a hash of an id. Records store it in place of the id, which may be long.
type Fingerprint uint64

// FingerprintOf hashes an id. It returns the same value in all releases, because records store the result.
func FingerprintOf(id string) Fingerprint {
	h := fnv.New64a()
	h.Write([]byte(id))
	return Fingerprint(h.Sum64())
}

// Offset is one partition of a commit.
type Offset struct {
	entity.TopicPartition
	TopicID   [16]byte
	Offset    int64
	Committed int64 // the offset before the commit, or -1
	// MayBePlain means that the offset in Committed may come from a commit outside a transaction. Only Record.Refuse reads this
	// field.
	MayBePlain bool
}

// All visits the partitions in order. The caller must not change them.
func (r *Record) All(visit func(entity.TopicPartition, *Partition) bool) {
	for _, topic := range slices.Sorted(maps.Keys(r.Topics)) {
		all := r.Topics[topic].Partitions
		for i := range all {
			if !visit(entity.PartitionOf(topic, all[i].number), &all[i]) {
				return
			}
		}
	}
}

// Find returns the record's entry for a partition, or nil if there is none. The caller must not change the result.
func (r *Record) Find(tp entity.TopicPartition) *Partition {
	all := r.Topics[tp.Topic].Partitions
	if i, has := slices.BinarySearchFunc(all, Partition{number: tp.Number}, compareNumbers); has {
		return &all[i]
	}
	return nil
}

// edit is like Find, but the caller may change the result.
func (r *Record) edit(tp entity.TopicPartition) *Partition {
	if t := r.Topics[tp.Topic]; t.encoded != nil {
		r.Topics[tp.Topic] = Topic{ID: t.ID, Partitions: slices.Clone(t.Partitions)}
	}
	return r.Find(tp)
}

// TopicIDs returns the current id of a topic, or zero if that is unknown. It returns false if the topic does not exist.
type TopicIDs func(name string) (id [16]byte, exists bool)

// WithoutEnded returns a copy without the topics that were deleted. It shares its partitions with r.
func (r *Record) WithoutEnded(current TopicIDs) *Record {
	live := *r
	live.Topics = maps.Clone(r.Topics)
	maps.DeleteFunc(live.Topics, func(name string, t Topic) bool {
		id, exists := current(name)
		return !exists && t.ID != [16]byte{} || isOtherTopic(t.ID, id) // the cluster's topic list never includes a topic without an id, so keep such a topic
	})
	return &live
}

func isOtherTopic(a, b [16]byte) bool {
	var unknown [16]byte
	return a != b && a != unknown && b != unknown
}

// Refuse notes a refused commit.
func (r *Record) Refuse(now time.Time, by Client, producer Producer, offsets []Offset) {
	r.Count++
	r.At, r.By, r.IsTxnAtBroker, r.Resumed = now.UnixMilli(), by.clone(), producer.ID < 0, 0
	if i := r.indexOf(producer.Name); i >= 0 {
		producer.HasBegun = r.Producers[i].HasBegun
		r.Producers = slices.Delete(r.Producers, i, i+1)
	}
	r.Producers = append(r.Producers[max(len(r.Producers)+1-MaxProducers, 0):], producer)

	r.enter(now, offsets, r.Count)

	// Look for a sign that an auto-commit has already stored the refused offsets: none of them is ahead of its partition's
	// committed offset. A single unchanged offset is no such sign, because many applications send their positions for all
	// partitions, including those that have not moved.
	isNew := func(o Offset) bool {
		p := r.Find(o.TopicPartition)
		return p == nil || o.Offset > p.WayBack
	}
	if slices.ContainsFunc(offsets, isNew) {
		return
	}
	for _, o := range offsets {
		if r.Find(o.TopicPartition).First == r.Count && o.MayBePlain {
			r.IsPreceded = true
			r.pass(now, o.TopicPartition)
		}
	}
}

func (r *Record) indexOf(name Fingerprint) int {
	return slices.IndexFunc(r.Producers, func(p Producer) bool { return p.Name == name })
}

// enter adds the partitions that the record lacks. If a commit names a partition twice, enter uses the first offset.
func (r *Record) enter(now time.Time, offsets []Offset, first int64) {
	added := map[string]partitions{}
	for _, o := range offsets {
		if t, has := r.Topics[o.Topic]; !has || isOtherTopic(t.ID, o.TopicID) {
			r.Topics[o.Topic] = Topic{ID: o.TopicID}
			delete(added, o.Topic)
		}
		if r.Find(o.TopicPartition) == nil {
			added[o.Topic] = append(added[o.Topic], Partition{WayBack: o.Committed, Refused: o.Offset, First: first, Since: now.UnixMilli(), number: o.Number})
		}
	}
	for name, more := range added {
		all := slices.Concat(r.Topics[name].Partitions, more)
		slices.SortStableFunc(all, compareNumbers)
		all = slices.CompactFunc(all, func(a, b Partition) bool { return a.number == b.number })
		r.Topics[name] = Topic{ID: r.Topics[name].ID, Partitions: all}
	}
}

func (r *Record) pass(now time.Time, tp entity.TopicPartition) {
	r.edit(tp).IsPassed = true
	if r.Passed == 0 {
		r.Passed = now.UnixMilli()
	}
}

// Begin records when a refused producer started or last committed. The argument began is that time, or zero if it is unknown.
//
// The argument lastPlain is the latest time at which the group may have committed offsets outside a transaction. If lastPlain is
// after began, these offsets may cover records that the producer has not processed.
//
// Only the first call after a transactional id's first refusal has an effect. Later calls are not needed, because from that
// refusal on, CommitPlain records each commit outside a transaction.
func (r *Record) Begin(transactionalID string, began, lastPlain time.Time) {
	if !r.AwaitsBegin(transactionalID) {
		return
	}
	at := max(began.UnixMilli(), 1)
	r.Producers[r.indexOf(FingerprintOf(transactionalID))].HasBegun = true
	r.IsPreceded = r.IsPreceded || at <= r.firstRefusal() && at < lastPlain.UnixMilli()
	r.Began = min(cmp.Or(r.Began, at), at)
}

// AwaitsBegin reports whether r lists a refused producer with this transactional id, and Record.Begin has not run for it yet.
func (r *Record) AwaitsBegin(transactionalID string) bool {
	i := r.indexOf(FingerprintOf(transactionalID))
	return i >= 0 && !r.Producers[i].HasBegun
}

// firstRefusal returns the earliest time at which a partition was added to the record.
func (r *Record) firstRefusal() int64 {
	first := r.At
	for _, p := range r.All {
		first = min(first, p.Since)
	}
	return first
}

// IsRefused reports whether a producer was refused, and has not started again since.
func (r *Record) IsRefused(transactionalID string, id int64, epoch int16) bool {
	name := FingerprintOf(transactionalID)
	return slices.ContainsFunc(r.Producers, func(p Producer) bool { return p.Name == name && p.ID == id && epoch <= p.NextEpoch })
}

// CommitInTxn records the offsets of a transaction that commits. It returns the partitions whose offset has moved beyond its
// value from before the refusals (Partition.WayBack) for the first time.
func (r *Record) CommitInTxn(now time.Time, offsets []Offset) (passed []entity.TopicPartition) {
	if r.Resumed == 0 {
		r.Resumed = now.UnixMilli()
	}
	return r.Commit(now, offsets)
}

// CommitPlain is like CommitInTxn, for a client's commit outside a transaction, such as an auto-commit. If the commit advances a
// partition's offset, CommitPlain also adds that partition to the Record. That is needed because an auto-commit covers all
// records that the application has polled, even in partitions that were not part of a refused transaction.
func (r *Record) CommitPlain(now time.Time, offsets []Offset) (passed []entity.TopicPartition) {
	advanced := slices.DeleteFunc(slices.Clone(offsets), func(o Offset) bool { return o.Offset <= o.Committed })
	r.HasPlainCommit = r.HasPlainCommit || len(advanced) > 0
	r.enter(now, advanced, 0)
	return r.Commit(now, offsets)
}

// Commit is like CommitInTxn, for a commit of an unknown kind.
func (r *Record) Commit(now time.Time, offsets []Offset) (passed []entity.TopicPartition) {
	for _, o := range offsets {
		p := r.Find(o.TopicPartition)
		if p != nil && !p.IsPassed && o.Offset > p.WayBack && !isOtherTopic(r.Topics[o.Topic].ID, o.TopicID) {
			r.pass(now, o.TopicPartition)
			passed = append(passed, o.TopicPartition)
		}
	}
	return passed
}

// Reset records that an operator has set the offset of a partition. That offset becomes the one to which the group can safely
// return (Partition.WayBack), unless the record already has a lower one.
func (r *Record) Reset(now time.Time, tp entity.TopicPartition, offset int64) {
	switch p := r.Find(tp); {
	case p == nil:
	case p.WayBack >= 0 && offset > p.WayBack:
		r.pass(now, tp)
	default:
		p = r.edit(tp)
		p.WayBack, p.IsPassed = offset, false
	}
}

// FirstRefusals returns when the group's problem began: the earlier of r.Began and the time of the first refused commit. It also
// returns the first refused offset of each partition (Partition.Refused), grouped by the number of the refused commit
// (Partition.First). It leaves out the partitions that a commit outside a transaction has added to r.
func (r *Record) FirstRefusals() (began time.Time, offsets map[int64]map[entity.TopicPartition]int64) {
	at, offsets := cmp.Or(r.Began, r.At), map[int64]map[entity.TopicPartition]int64{}
	for tp, p := range r.All {
		at = min(at, p.Since)
		if offsets[p.First] == nil {
			offsets[p.First] = map[entity.TopicPartition]int64{}
		}
		offsets[p.First][tp] = p.Refused
	}
	delete(offsets, 0)
	return time.UnixMilli(at), offsets
}

// WayBack returns the offset at which a group can resume a partition without skipping a record, or -1 for the start of the log.
// The argument committed is the partition's current offset, or -1.
//
// The argument earlier has the group's offsets from before its problem began (see FirstRefusals), as far as they are known.
// WayBack uses these offsets only if r.IsPreceded is true.
func (r *Record) WayBack(tp entity.TopicPartition, committed int64, earlier map[entity.TopicPartition]int64) int64 {
	back := committed
	if p := r.Find(tp); p != nil && (committed < 0 || p.WayBack < committed) {
		back = p.WayBack
	}
	if !r.IsPreceded {
		return back
	}
	if offset, isKnown := earlier[tp]; isKnown {
		return min(back, offset)
	}
	return -1
}
