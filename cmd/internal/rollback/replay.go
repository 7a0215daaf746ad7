package rollback

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/kcoord/kcoord/groupmeta"
	mv "github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
	"github.com/kcoord/kcoord/txnlog"
)

// judge decides what a release does with single records.
type judge struct {
	last     mv.Version // of the release
	reader   mv.Reader
	rewriter *mv.Rewriter
	scratch  []byte

	// writesVersion0 means that a release since 4.0 runs at transaction.version 0. It keeps an id's
	// clientTransactionVersion in memory, but cannot write it. So each request for the id fails.
	writesVersion0 bool
}

func newJudge(to mv.Target) *judge {
	last, _ := mv.Parse(to.Version.Release())
	return &judge{last, mv.ReaderOf(to.Release), mv.NewRewriter(to), make([]byte, 0, 1<<16), false}
}

type verdict struct {
	outcome       mv.Outcome
	lost, ignored mv.Fields
	problem       error
	isTooNew      bool // the release knows the type, but not the version of the value
}

func stopsLoad(o mv.Outcome) bool { return o >= mv.PartialPartition }

var (
	errFormat = errors.New("the release does not know the message format of the batch")
	errZstd   = errors.New("the release does not know the compression zstd")
)

// checkFormat returns an error if the release cannot read a batch.
func (j *judge) checkFormat(f recordbatch.Frame) error {
	switch {
	case f.Magic == 2 && j.last < mv.V0_11_0_IV0, f.Magic == 1 && j.last < mv.V0_10_0_IV0:
		return errFormat
	case f.Codec == "zstd" && j.last < mv.V2_1_IV2:
		return errZstd
	}
	return nil
}

func (j *judge) outcome(log mv.Log, f recordbatch.Frame, r *recordbatch.Record) mv.Outcome {
	if j.checkFormat(f) != nil {
		return mv.EmptyPartition
	}
	return j.reader.Read(log, r.Key, r.Value)
}

func (j *judge) judge(log mv.Log, f recordbatch.Frame, r *recordbatch.Record) verdict {
	result := j.rewriter.Rewrite(j.scratch, log, r.Key, r.Value)
	v := verdict{j.outcome(log, f, r), result.Lost, result.Ignored, cmp.Or(j.checkFormat(f), result.Problem), false}
	v.isTooNew = v.outcome != mv.Read && j.reader.Read(log, r.Key, nil) == mv.Read
	if v.outcome != mv.Read && v.lost&mv.Damaged == 0 && (r.Value != nil || stopsLoad(v.outcome)) {
		v.lost, v.ignored = v.lost|mv.WholeRecord, 0
	}
	if j.writesVersion0 && clientVersion(log, r.Value) != 0 {
		v.lost |= mv.ClientTransactionVersion
	}
	return v
}

// clientVersion returns the transaction version in the record of a transactional id, and 0 for all other records.
func clientVersion(log mv.Log, value []byte) int16 {
	if log != mv.TransactionsLog {
		return 0
	}
	v := txnlog.NewTransactionLogValue()
	if _, err := v.Decode(value); err != nil {
		return 0
	}
	return v.ClientTransactionVersion
}

// record is a stored record with its verdict.
type record struct {
	verdict
	log       mv.Log
	partition int32
	offset    int64
	entity    string
	hasEntity bool

	isTombstone bool
	key, value  []byte // nil in a kept record that loses nothing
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

// Replay reads one partition as a coordinator does. Its memory depends on the partition's keys, and not on its length.
type Replay struct {
	*Survey
	log       mv.Log
	partition int32

	current map[string]record
	pending map[int64]map[string]record // by producer
	failure *record                     // the first record that stops the load
}

// NewReplay begins the replay of a partition.
func (s *Survey) NewReplay(log mv.Log, partition int32) *Replay {
	return &Replay{Survey: s, log: log, partition: partition, current: map[string]record{}, pending: map[int64]map[string]record{}}
}

// Visit replays the next batch.
func (p *Replay) Visit(b *recordbatch.Scanned) error {
	frame := b.Frame()
	for i := range b.Records {
		r := &b.Records[i]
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
		if p.count(&rec, frame, r); rec.lost|rec.ignored == 0 {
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

// Finish counts the latest records, including those of open transactions. It returns the partition's names.
func (p *Replay) Finish() []string {
	latest := slices.Collect(maps.Values(p.current))
	for _, records := range p.pending {
		latest = slices.AppendSeq(latest, maps.Values(records))
	}
	slices.SortFunc(latest, func(a, b record) int { return cmp.Compare(a.offset, b.offset) })
	isLost := map[string]bool{}
	for i := range latest {
		rec := &latest[i]
		if p.countLatest(rec); rec.hasEntity {
			isLost[rec.entity] = isLost[rec.entity] || p.failure != nil && (p.failure.outcome != mv.PartialPartition || rec.offset >= p.failure.offset)
		}
	}
	names := slices.Sorted(maps.Keys(isLost))
	if p.failure != nil {
		p.addFailure(p.failure, slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !isLost[name] }))
	}
	return names
}
