// Package machine defines the interface between the state machines of the coordinator and the shard that runs them.
//
// A machine decides, and the shard acts. Handle, Fire and Loaded look at the state and put records, replies and effects
// into an Output. They change only soft state: parked requests, timers, sessions and running rebalances. Hard state is
// the state that records restore. Only Apply changes it. The shard applies the records of a step immediately, and
// releases its replies and effects when everything that was applied so far is durable. So a machine does not depend on
// the disk. A crash cannot undo anything that a reply reported, because Apply restores the hard state from the durable
// records. Only shard.DoLazily replies earlier, and that reply never leaves the node.
//
// A machine is deterministic: it gets the time as an argument and randomness from a given source, and does not depend
// on the order of maps.
package machine

import (
	"slices"
	"time"

	"github.com/kcoord/kcoord/storage"
)

// Token identifies a request. The machine keeps it while the request is parked.
type Token uint64

// Input is one request.
type Input[Req any] struct {
	Token Token
	Req   Req
}

// Reply is the response to the request with the token.
type Reply[Resp any] struct {
	Token Token
	Resp  Resp
}

// Output collects the decisions of a step, in order. The shard reuses it.
type Output[Rec, Resp, Eff any] struct {
	Records []Rec
	Replies []Reply[Resp]
	Effects []Eff
}

// Record adds a record.
func (o *Output[Rec, Resp, Eff]) Record(r Rec) { o.Records = append(o.Records, r) }

// Grow makes room for n more records.
func (o *Output[Rec, Resp, Eff]) Grow(n int) { o.Records = slices.Grow(o.Records, n) }

// Next adds an empty record and returns it, so that large records need no copy. The pointer is valid until the next
// record is added.
func (o *Output[Rec, Resp, Eff]) Next() *Rec {
	if n := len(o.Records); n < cap(o.Records) {
		o.Records = o.Records[:n+1] // Reset has cleared this record
	} else {
		var none Rec
		o.Records = append(o.Records, none)
	}
	return &o.Records[len(o.Records)-1]
}

// Reply adds a reply.
func (o *Output[Rec, Resp, Eff]) Reply(t Token, r Resp) {
	o.Replies = append(o.Replies, Reply[Resp]{t, r})
}

// Effect adds an effect.
func (o *Output[Rec, Resp, Eff]) Effect(e Eff) { o.Effects = append(o.Effects, e) }

// keptRecords is the number of records for which an empty Output keeps memory. One call of a machine rarely writes more records,
// and the kept memory adds up, because each shard has its own Output.
const keptRecords = 1024

// Reset empties the output, and releases its memory if that is large.
func (o *Output[Rec, Resp, Eff]) Reset() {
	if max(cap(o.Records), cap(o.Replies), cap(o.Effects)) > keptRecords {
		*o = Output[Rec, Resp, Eff]{}
		return
	}
	clear(o.Records)
	clear(o.Replies)
	clear(o.Effects)
	o.Records, o.Replies, o.Effects = o.Records[:0], o.Replies[:0], o.Effects[:0]
}

// MaxBatch is the size of the largest record batch that Kafka accepts for __consumer_offsets and __transaction_state,
// in bytes (max.message.bytes).
const MaxBatch = 1_048_588

// Machine is the state machine of one shard. Its methods are not called concurrently.
//
// An entity (a group or a transactional id) is in memory only after its first use. Before Handle, the shard loads the
// entity that Touches returns. Evict removes idle entities, which are loaded again when they are used.
type Machine[Req, Rec, Resp, Eff any] interface {
	// Touches returns the entity of a request. For requests about the whole shard, the second result is false.
	Touches(req Req) (entity string, one bool)
	// Has reports whether an entity is in memory. The machine also remembers entities that do not exist, so that
	// repeated requests for them do not read the disk.
	Has(entity string) bool
	// Known is called for each stored entity when the shard opens. headers are the entity's records of the class storage.Header.
	// pending is true if the entity has records of an open transaction.
	//
	// Known returns true if the entity must be in memory. There are two reasons: the entity needs a timer (a group with members,
	// an open transaction), or the end of a transaction will change it. The shard loads such entities soon, and before any
	// request about the whole shard.
	Known(entity string, headers []Rec, pending bool) (load bool)
	// Apply adds a record to the hard state, which is the state that records restore. A control record changes all entities that
	// have pending records of its producer. These entities are always in memory. The caller reuses rec. While an entity is being
	// loaded, its records come in several parts, and the machine may get calls for other entities in between.
	Apply(offset storage.Offset, rec *Rec)
	// Loaded is called after all records of an entity were applied. It restores the soft state and repeats effects that
	// are not finished.
	Loaded(now time.Time, entity string, out *Output[Rec, Resp, Eff])
	// Unload removes a partly loaded entity from memory, after an error.
	Unload(entity string)
	// Handle decides on a request. If Handle puts no reply into out, the request is parked, and a later call of the machine
	// replies to its token.
	Handle(now time.Time, in Input[Req], out *Output[Rec, Resp, Eff])
	// Limit returns the maximum size of a request's records as one batch, in bytes. For most requests of clients it is
	// MaxBatch.
	Limit(req Req) int
	// Refuse is called after Handle if the request's records exceed its Limit. No record was applied, and out contains
	// no records. The machine turns the replies in out into errors, and undoes the changes that Handle made to the soft
	// state.
	Refuse(now time.Time, in Input[Req], out *Output[Rec, Resp, Eff])
	// NextTimer returns when Fire is due. armed is false if there is no timer.
	NextTimer() (at time.Time, armed bool)
	// Fire runs the earliest timer if it is due. If the timer's entity is not in memory, the machine postpones the
	// timer and emits an effect that requests a check of the entity.
	Fire(now time.Time, out *Output[Rec, Resp, Eff])
	// IdleSize returns how many bytes of memory Evict can free.
	IdleSize() int
	// Evict removes idle entities from memory if they were last used before the given time and their records are
	// durable. For the remaining idle entities it returns the earliest and the latest time of use. The last result is
	// false if no idle entity remains.
	Evict(durable storage.Offset, before time.Time) (oldest, latest time.Time, some bool)
}

// Cache is a Machine that distinguishes transient entities from other idle ones. An entity is transient if it is not stored, or
// if only background work has read it: see package directory.
type Cache interface {
	// TransientSizes returns two parts of IdleSize. unused is the size of the entities that no request has used since they were
	// loaded. unstored is the size of the other entities that have no records.
	TransientSizes() (unused, unstored int)
	// EvictTransient is like Evict, but evicts only the entities that TransientSizes counts.
	EvictTransient(durable storage.Offset, before time.Time) (oldest, latest time.Time, some bool)
	// Evictions returns how many entities were evicted. It does not count entities that no request had used.
	Evictions() int64
}

// Expirer is a Machine that evicts its expired entities at once, without waiting until a memory limit is reached.
type Expirer interface {
	// EvictExpired evicts the expired entities whose records are durable. It is called whenever more records are durable.
	EvictExpired(durable storage.Offset)
}

// Replacer is a Machine that knows where its records are in the log. The log can then skip superseded ones: see
// storage.Record.Replaces.
type Replacer[Rec any] interface {
	// Replaced returns the offset of the current record with the same key as rec, or -1 if it knows none. It is called
	// just before Apply.
	Replaced(rec *Rec) storage.Offset
}

// Shifter is a Machine with timers that measure the time that has passed, and not the time of day.
type Shifter interface {
	// Shift moves these timers after the clock has jumped by the given time.
	Shift(by time.Duration)
}

// Historian is a Machine that writes history records (package history). In the output of one call, they follow all other records.
// They do not count against Machine.Limit.
type Historian interface {
	// Opened is called with the end of the log, before the machine handles any request or timer.
	Opened(end storage.Offset)
}

// Admitter is a Machine whose entities may belong to the broker. Besides Kafka's records, an entity may have private records,
// which are kcoord's own (package ownership). The shard applies the private records when it loads the entity.
type Admitter[Req any] interface {
	// Admit returns nil if the request may be passed to Handle. Otherwise it returns an error from ownership.State.Admit. The
	// request's entity is in memory when Admit is called. Admit changes only soft state.
	Admit(now time.Time, req Req) error
	// Owns reports whether the machine currently coordinates an entity. That requires that the entity has members or records in
	// Kafka's format, and is not moving to another owner. The entity need not be in memory. If the result is false, loading the
	// entity reads only kcoord's own records, and none in Kafka's format.
	Owns(entity string) bool
}

// Codec translates a machine's records to Kafka's bytes and back.
type Codec[Rec any] interface {
	// RemoveUnsupported removes the fields that cannot be stored in the version in which the record will be written. So
	// the applied record equals the one that is read from the log later. RemoveUnsupported must not change values
	// behind pointers.
	RemoveUnsupported(rec *Rec)
	// Append appends the record's key and value to the given slices. The result tombstone is true if the record has no
	// value.
	Append(key, value []byte, rec *Rec) (k, v []byte, tombstone bool)
	// Txn returns the transaction of a record.
	Txn(rec *Rec) storage.Txn
	// Decode reads a record. It keeps no reference to the record's bytes, and never fails: an unreadable record becomes
	// one that quarantines its entity when it is applied.
	Decode(rec storage.Record) Rec
}
