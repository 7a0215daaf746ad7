package rollback

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"github.com/kcoord/kcoord/groupmeta"
	mv "github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
	"github.com/kcoord/kcoord/txnlog"
)

// record is a stored record with its verdict.
type record struct {
	verdict
	log       mv.Log
	partition int32
	offset    int64
	entity    string
	hasEntity bool

	isTombstone bool
	key, value  []byte // set to nil to save memory if the rollback does not affect the record
}

func entityOf(log mv.Log, key []byte) (string, bool) {
	if log == mv.GroupLog {
		group, _, err := groupmeta.GroupOfKey(key)
		return string(group), err == nil
	}
	k, err := txnlog.DecodeKey(key)
	if err != nil {
		return "", false
	}
	return k.TransactionalID, true
}

// Replay reads one partition as a coordinator does. Its memory use grows with the number of keys in the partition, not with the
// number of records.
type Replay struct {
	*Survey
	log       mv.Log
	partition int32

	current map[string]record
	pending map[int64]map[string]record // the records of open transactions, by producer id and key
	failure *record                     // the first record that stops the load
}

// NewReplay begins the replay of a partition.
func (s *Survey) NewReplay(log mv.Log, partition int32) *Replay {
	return &Replay{Survey: s, log: log, partition: partition, current: map[string]record{}, pending: map[int64]map[string]record{}}
}

// Visit replays the next batch.
func (p *Replay) Visit(b *recordbatch.Scanned) error {
	frame := b.Frame()
	for r := range b.All {
		txn, _ := b.Txn(r)
		if b.Attributes&recordbatch.Control != 0 {
			p.endTransaction(txn)
			continue
		}
		rec := record{
			verdict: p.judge.judge(p.log, frame, r), log: p.log, partition: p.partition, offset: r.Offset,
			isTombstone: r.Value == nil, key: r.Key, value: r.Value,
		}
		rec.entity, rec.hasEntity = entityOf(p.log, r.Key)
		p.count(&rec, frame, r)
		if rec.lost|rec.ignored == 0 {
			rec.key, rec.value = nil, nil
		}
		rec.key, rec.value = bytes.Clone(rec.key), bytes.Clone(rec.value)
		if p.failure == nil && stopsLoad(rec.outcome) {
			p.failure = new(rec)
		}
		if txn.Kind != storage.Pending {
			p.put(string(r.Key), rec)
			continue
		}
		if p.pending[txn.Producer] == nil {
			p.pending[txn.Producer] = map[string]record{}
		}
		p.pending[txn.Producer][string(r.Key)] = rec
	}
	return nil
}

func (p *Replay) put(key string, rec record) {
	if rec.isTombstone {
		delete(p.current, key)
	} else {
		p.current[key] = rec
	}
}

func (p *Replay) endTransaction(marker storage.Txn) {
	if marker.Kind == storage.Commit {
		for key, rec := range p.pending[marker.Producer] {
			if latest, exists := p.current[key]; !exists || latest.offset < rec.offset {
				p.put(key, rec)
			}
		}
	}
	if marker.Kind.Control() {
		delete(p.pending, marker.Producer)
	}
}

// Finish ends the replay. It evaluates the latest record of each key, and the records of open transactions. It returns the groups
// or transactional ids in the partition.
func (p *Replay) Finish() []string {
	latest := slices.Collect(maps.Values(p.current))
	for _, records := range p.pending {
		latest = slices.AppendSeq(latest, maps.Values(records))
	}
	slices.SortFunc(latest, func(a, b record) int { return cmp.Compare(a.offset, b.offset) })
	isLost := map[string]bool{}
	for i := range latest {
		rec := &latest[i]
		p.countLatest(rec)
		if rec.hasEntity {
			isLost[rec.entity] = isLost[rec.entity] || p.failure != nil && (p.failure.outcome != mv.PartialPartition || rec.offset >= p.failure.offset)
		}
	}
	names := slices.Sorted(maps.Keys(isLost))
	if p.failure != nil {
		p.addFailure(p.failure, slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !isLost[name] }))
	}
	return names
}
