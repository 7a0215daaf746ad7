package drain

import (
	"encoding/binary"
	"time"

	"github.com/kcoord/kcoord/coordinator/internal/room"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/codec/varint"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
)

// proofShard is the log that stores the proof, as its only record.
const proofShard = upgrade.LedgerShard - 9

// proofKey does not begin with one of Kafka's record types, so indexes assign the record to no group or transactional id.
const proofKey = "kcoord.drain"

// proof is the stored result of waiting for all writes in flight (a drain). It lists the producers whose records may still reach
// the brokers. It is stored as varints: the coordinator epoch, the number of producers, and their ids. A later release may append
// more fields.
type proof struct {
	epoch      int32
	unanswered map[txn.ProducerID]bool
}

func (p proof) encode() []byte {
	value := binary.AppendVarint(nil, int64(p.epoch))
	value = binary.AppendVarint(value, int64(len(p.unanswered)))
	for id := range p.unanswered {
		value = binary.AppendVarint(value, int64(id))
	}
	return value
}

// decode returns nil for a tombstone, and for a damaged value.
func decode(value []byte) *proof {
	r := varint.Reader{Rest: value}
	p := &proof{epoch: int32(r.Int()), unanswered: map[txn.ProducerID]bool{}}
	for range r.Count() {
		p.unanswered[txn.ProducerID(r.Int())] = true
	}
	if r.IsDamaged {
		return nil
	}
	return p
}

func recordOf(value []byte) storage.Record {
	return storage.Record{Key: []byte(proofKey), Value: value, Time: time.Now()}
}

// take reads and deletes the proof, which is the stored list of producers whose records may still reach the brokers. It returns
// nil if there is no proof, and does not wait for a sync.
//
// The deletion is a precaution. A proof is valid only for the next coordinator epoch, so normally no later start could use it.
// But epochs can repeat if the file that stores them is lost.
func (d *Drainer) take() (p *proof, _ error) {
	log, err := d.o.Backend.Open(proofShard, func(storage.Offset, error) {})
	if err != nil {
		return nil, err
	}
	err = log.Read(max(log.End()-1, 0), func(_ storage.Offset, r storage.Record) error {
		p = decode(r.Value)
		return nil
	})
	if p != nil && err == nil && room.CheckReserve(d.o.Space) == nil {
		err = log.Append([]storage.Record{recordOf(nil)})
	}
	return p, err
}

// store durably replaces the proof. The value nil deletes it.
func (d *Drainer) store(value []byte) error {
	return wait.Store(d.closing, d.o.Backend.Open, proofShard, []storage.Record{recordOf(value)})
}
