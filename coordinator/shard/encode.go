package shard

import (
	"sync"
	"time"

	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/storage"
)

// encoder holds the buffers for one batch of encoded records.
type encoder struct {
	key, value []byte
	ends       []span
	recs       []storage.Record
}

// encoders is a pool that all shards share. So its memory depends on how many shards write at the same time, and not on the total
// number of shards.
var encoders = sync.Pool{New: func() any { return new(encoder) }}

// span tells where a record's key and value end in the encoder's buffers.
type span struct {
	key, value int
	tombstone  bool
	txn        storage.Txn
}

// encode returns recs in Kafka's format. The result is valid until the next call. encode returns false if the batch would exceed
// limit bytes. kcoord's own (private) records at the end of the batch do not count toward the limit, because Kafka does not write
// them.
func encode[Rec any](e *encoder, codec machine.Codec[Rec], recs []Rec, now time.Time, limit int) ([]storage.Record, bool) {
	e.key, e.value, e.ends, e.recs = e.key[:0], e.value[:0], e.ends[:0], e.recs[:0]
	counted := 0
	for i := range recs {
		keyAt := len(e.key)
		codec.RemoveUnsupported(&recs[i])
		var sp span
		e.key, e.value, sp.tombstone = codec.Append(e.key, e.value, &recs[i])
		sp.key, sp.value, sp.txn = len(e.key), len(e.value), codec.Txn(&recs[i])
		e.ends = append(e.ends, sp)
		if ownership.IsPrivate(e.key[keyAt:]) {
			continue
		}
		counted = i + 1
		if sp.key+sp.value > limit {
			return nil, false
		}
	}
	var from span
	for _, to := range e.ends {
		r := storage.Record{Key: e.key[from.key:to.key:to.key], Time: now, Txn: to.txn}
		if !to.tombstone {
			r.Value = e.value[from.value:to.value:to.value]
		}
		e.recs = append(e.recs, r)
		from = to
	}
	return e.recs, storage.BatchSize(e.recs[:counted]) <= limit
}
