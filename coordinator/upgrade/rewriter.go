package upgrade

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
)

const (
	// The rewriter works in chunks of up to chunkRecords records. It syncs its report of lost data once for each chunk.
	chunkRecords = 2048
	chunkBytes   = 1 << 20
	// batchRecords is the number of records that a shard replaces at once. A chunk consists of several such batches.
	batchRecords = 64

	// The rewriter rests after each workTime, so that clients hardly notice it.
	workTime = 2 * time.Millisecond
	maxRest  = 200 * time.Millisecond
)

// restFactor is the length of a rest in relation to the work before it. Tests do not rest.
var restFactor = 10

// rewriter replaces the records that the target version of a downgrade cannot read.
type rewriter struct {
	v         *Versions
	compactor storage.Compactor
	target    *metadataversion.Rewriter
	progress  *Rewrite
	report    *report
	rested    time.Time // end of the last rest
}

// rest pauses the rewriter if it has worked for at least workTime.
func (w *rewriter) rest() error {
	worked := time.Since(w.rested)
	if worked < workTime {
		return nil
	}
	if wait.Sleep(w.v.closing, min(time.Duration(restFactor)*worked, maxRest)) != nil {
		return errClosing
	}
	w.rested = time.Now()
	return nil
}

// rewriteShard rewrites a shard and stores that it is finished. It returns false if open transactions must end first.
func (w *rewriter) rewriteShard(s *Shard) (finished bool, err error) {
	before := w.progress.Rewritten + w.progress.Deleted
	if finished, err = w.passes(s); err != nil || !finished {
		return false, err
	}
	w.progress.Done = append(w.progress.Done, s.ID)
	w.report.forgetShard(s.ID)
	if w.progress.Rewritten+w.progress.Deleted == before {
		return true, nil // no record changed, so do not store the progress: checking the shard again after a restart is cheap
	}
	return true, w.v.storeRewrite(w.progress, false)
}

// maxPasses limits the passes through a shard in one attempt to rewrite it. Another pass is necessary if clients replace records
// during a pass.
const maxPasses = 3

// passes goes through a shard's records until nothing is left to rewrite, and then removes the obsolete records from the log. It
// returns false if some records must wait for open transactions, or if maxPasses passes were not enough.
func (w *rewriter) passes(s *Shard) (finished bool, err error) {
	// The rewrite reads through the compactor, which sees only durable records. So first flush the records that the shard has
	// appended in the old version.
	if err := flush([]*Shard{s}); err != nil {
		return false, err
	}
	w.rested = time.Now()
	for range maxPasses {
		p := pass{rewriter: w, s: s, scratch: make([]byte, 0, 64<<10)}
		if err := p.run(); err != nil {
			return false, err
		}
		if p.found > 0 {
			continue
		}
		if p.pending > 0 {
			return false, nil
		}
		if err := w.compactor.Purge(s.ID, func(key []byte) bool { return !w.target.ReadsTombstone(s.Log, key) }); err != nil {
			return false, err
		}
		return true, w.rest()
	}
	return false, nil
}

// A pass goes once through the latest records of a shard.
type pass struct {
	*rewriter
	s       *Shard
	found   int // records that need rewriting
	pending int // records that must be rewritten after their transaction has ended

	chunk   []machine.Replacement
	bytes   int
	scratch []byte
}

func (p *pass) run() error {
	p.report.discard()
	err := latestOfKafka(p.compactor, p.s.ID, func(at storage.Offset, rec storage.Record) error {
		if p.v.isClosing() {
			return errClosing
		}
		if rec.Value == nil {
			return nil // skip tombstones: Purge later removes those that the older release cannot read
		}
		if err := p.visit(at, rec); err != nil {
			return err
		}
		return p.rest()
	})
	if err != nil {
		return err
	}
	return p.writeChunk()
}

func (p *pass) visit(at storage.Offset, rec storage.Record) error {
	res := p.target.Rewrite(p.scratch[:0], p.s.Log, rec.Key, rec.Value)
	if res.Action == metadataversion.Keep {
		return nil
	}
	if rec.Txn.Kind == storage.Pending {
		p.pending++
		return nil
	}
	p.found++
	r := machine.Replacement{At: at, Key: bytes.Clone(rec.Key)}
	if res.Action != metadataversion.Delete {
		r.Value = append([]byte{}, res.Value...) // not nil, even if it is empty
	}
	if res.Lost != 0 {
		if err := p.report.add(newLoss(p.s, at, rec, res)); err != nil {
			return err
		}
	}
	p.chunk = append(p.chunk, r)
	p.bytes += len(r.Key) + len(r.Value)
	if len(p.chunk) < chunkRecords && p.bytes < chunkBytes {
		return nil
	}
	return p.writeChunk()
}

// writeChunk rewrites the records that the pass has collected in p.chunk. First it syncs the report, which lists the data that
// these records will lose. Then it asks the shard to replace the records in batches. After a crash between these two steps, the
// report lists losses that have not happened yet. They happen when the rewrite continues.
func (p *pass) writeChunk() error {
	if len(p.chunk) == 0 {
		return nil
	}
	if err := p.report.sync(p.progress.Lost); err != nil {
		return fmt.Errorf("the report of losses: %w", err)
	}
	for batch := range slices.Chunk(p.chunk, batchRecords) {
		if err := p.rest(); err != nil {
			return err
		}
		if err := p.writeBatch(batch); err != nil {
			return err
		}
	}
	p.chunk, p.bytes = p.chunk[:0], 0
	return p.v.storeRewrite(p.progress, false)
}

// writeBatch sends one request for each entity in the batch, and waits until all records are durable.
func (p *pass) writeBatch(batch []machine.Replacement) error {
	var (
		mu   sync.Mutex
		errs error
		sent sync.WaitGroup
	)
	for len(batch) > 0 {
		entity, ok := p.s.Entity(batch[0].Key)
		n := 1
		for n < len(batch) {
			if next, nextOK := p.s.Entity(batch[n].Key); next != entity || nextOK != ok {
				break
			}
			n++
		}
		records := batch[:n]
		batch = batch[n:]
		sent.Add(1)
		p.s.Rewrite(machine.Rewrite{ID: entity, Orphans: !ok, Records: records}, func(done machine.Rewritten, err error) {
			defer sent.Done()
			mu.Lock()
			defer mu.Unlock()
			errs = errors.Join(errs, err)
			p.progress.Rewritten += int64(done.Records - done.Deleted)
			p.progress.Deleted += int64(done.Deleted)
			if err == nil && done.Records == len(records) {
				p.report.forget(p.s.ID, records)
			}
		})
	}
	sent.Wait()
	return errs
}
