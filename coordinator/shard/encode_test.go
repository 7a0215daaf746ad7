package shard

import (
	"testing"
	"time"

	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/storage"
)

// verbatim is a codec for records that are already encoded.
type verbatim struct{ machine.Codec[storage.Record] }

func (verbatim) RemoveUnsupported(*storage.Record) {}
func (verbatim) Txn(r *storage.Record) storage.Txn { return r.Txn }
func (verbatim) Append(key, value []byte, r *storage.Record) (k, v []byte, tombstone bool) {
	return append(key, r.Key...), append(value, r.Value...), false
}

func TestPrivateRecordsDoNotCountAgainstTheLimit(t *testing.T) {
	recs := []storage.Record{{Key: []byte("k"), Value: []byte("v")}, {Key: ownership.Key("g", "large"), Value: make([]byte, 1000)}}
	limit := storage.BatchSize(recs[:1])
	if got, fit := encode(new(encoder), verbatim{}, recs, time.Time{}, limit); !fit || len(got) != 2 {
		t.Errorf("at the limit: %d records, fit: %t", len(got), fit)
	}
	if _, fit := encode(new(encoder), verbatim{}, recs, time.Time{}, limit-1); fit {
		t.Error("a step above the limit fits")
	}
}
