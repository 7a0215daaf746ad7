package rollback

import (
	"errors"

	mv "github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage/recordbatch"
	"github.com/kcoord/kcoord/txnlog"
)

// judge predicts how a given Kafka release would handle each record of a coordinator's log.
type judge struct {
	last     mv.Version // the newest metadata.version that the release knows
	reader   mv.Reader
	rewriter *mv.Rewriter
	scratch  []byte
	readings map[layout]reading

	// writesVersion0 means that the release is Kafka 4.0 or later, and runs at transaction.version 0. Such a broker keeps the
	// clientTransactionVersion of a transactional id in memory, but cannot write that field. So each request for that
	// transactional id fails.
	writesVersion0 bool
}

func newJudge(to mv.Target) *judge {
	last, _ := mv.Parse(to.Version.Release())
	return &judge{last, mv.ReaderOf(to.Release), mv.NewRewriter(to), make([]byte, 0, 1<<16), map[layout]reading{}, false}
}

// reading is the outcome when the Kafka release under test reads a record.
type reading struct {
	outcome  mv.Outcome
	isTooNew bool // the release knows the type, but not the version of the value
}

// layout has the properties of an intact record that decide how a release reads it.
type layout struct {
	log          mv.Log
	typ, version int16
}

type verdict struct {
	reading
	lost, ignored mv.Fields
	problem       error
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
	v := verdict{j.read(log, r, result), result.Lost, result.Ignored, result.Problem}
	if err := j.checkFormat(f); err != nil {
		v.reading, v.problem = reading{mv.EmptyPartition, j.reader.Read(log, r.Key, nil) == mv.Read}, err
	}
	if v.outcome != mv.Read && v.lost&mv.Damaged == 0 && (r.Value != nil || stopsLoad(v.outcome)) {
		v.lost, v.ignored = v.lost|mv.WholeRecord, 0
	}
	if j.writesVersion0 && clientVersion(log, r.Value) != 0 {
		v.lost |= mv.ClientTransactionVersion
	}
	return v
}

// read returns how the older Kafka release reads a record. To save time, it decodes only the first intact record of each layout
// (log, record type and value version), and caches the outcome. The argument rewritten is the result of rewriting the record, and
// tells whether the record is intact.
func (j *judge) read(log mv.Log, r *recordbatch.Record, rewritten mv.Result) reading {
	l, isIntact := layout{log, prefixOf(r.Key), prefixOf(r.Value)}, rewritten.Action != mv.Delete && r.Value != nil
	if known, ok := j.readings[l]; ok && isIntact {
		return known
	}
	outcome := j.reader.Read(log, r.Key, r.Value)
	found := reading{outcome, outcome != mv.Read && j.reader.Read(log, r.Key, nil) == mv.Read}
	if isIntact && len(j.readings) < maxLayouts {
		j.readings[l] = found
	}
	return found
}

// maxLayouts limits the cache judge.readings. Kafka's own records have far fewer layouts, but a topic with foreign records can
// have any number of them.
const maxLayouts = 1000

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
