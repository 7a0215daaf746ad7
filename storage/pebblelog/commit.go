package pebblelog

import (
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// maxExcess limits the backlog of records that wait to be copied to the key table. The backlog may exceed its usual limits by
// maxExcess times Options.FoldTotalBytes. Above that, commits wait until records have been copied.
const maxExcess = 3

// writeSet contains the records of one shard in a commit.
type writeSet struct {
	shard      *shard
	log        *Log
	batches    []*recordbatch.Builder
	superseded []storage.Offset // see tailIndex.superseded
	end        storage.Offset
	began      time.Time // see shard.writeSetBegan
}

// commitLoop writes and syncs the write sets of all shards together. Records that are appended meanwhile go into the
// next commit, so commits grow when the disk is busy.
//
// The loop owns the pebble batch and the slices, and reuses them.
func (b *Backend) commitLoop() {
	batch := b.db.NewBatch(pebble.WithInitialSizeBytes(64<<10), pebble.WithMaxRetainedSizeBytes(4<<20))
	defer batch.Close()
	var compressed []byte
	var shards []*shard
	var sets []writeSet
	for {
		b.commitQueue.await()
		// Yield, so that runnable goroutines can append their steps first. A commit then contains several times as many steps.
		// The loop does not wait for goroutines that are blocked.
		runtime.Gosched()
		var ok bool
		b.cutting.Lock()
		shards, ok = b.commitQueue.take(shards)
		sets = sets[:0]
		for i, s := range shards {
			sets = append(sets, s.takeWriteSet())
			shards[i] = nil
		}
		b.cutting.Unlock()
		if !ok {
			return
		}
		for i := range sets {
			compressed = sets[i].put(batch, compressed)
		}
		if err := b.commit(batch, sets); err != nil {
			b.fail(fmt.Errorf("commit: %w", err))
			return
		}
		clear(sets)
		b.limitTails()
	}
}

// limitTails slows down writes when too many records wait to be copied to the key table (see maxExcess). It does so by copying
// records in the caller's goroutine.
func (b *Backend) limitTails() { b.shortenTails(maxExcess * b.opts.FoldTotalBytes) }

// takeWriteSet takes the shard's oldest write set.
func (s *shard) takeWriteSet() writeSet {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.fullSets) == 0 {
		return s.cutWriteSet()
	}
	w := s.fullSets[0]
	s.fullSets = slices.Delete(s.fullSets, 0, 1)
	return w
}

// cutWriteSet returns the shard's current write set and leaves an empty one.
//
// REQUIRES: shard.mu held.
func (s *shard) cutWriteSet() writeSet {
	s.endLaziness()
	w := writeSet{shard: s, log: s.writeSetLog, batches: s.writeSet, superseded: s.tail.superseded, end: s.end, began: s.writeSetBegan}
	s.writeSet, s.tail.superseded = nil, nil
	return w
}

// put adds the write set to a pebble batch. The argument scratch is a buffer, which may grow. put returns it for reuse.
func (w *writeSet) put(batch *pebble.Batch, scratch []byte) []byte {
	for _, b := range w.batches {
		scratch = w.putBatch(batch, b, scratch)
	}
	return scratch
}

func (w *writeSet) putBatch(batch *pebble.Batch, b *recordbatch.Builder, scratch []byte) []byte {
	data := b.Compress(scratch[:0])
	op := batch.SetDeferred(logKeySize, len(data))
	logKey(op.Key[:0], w.shard.id, storage.Offset(b.Base()))
	copy(op.Value, data)
	if err := op.Finish(); err != nil {
		panic(fmt.Sprintf("pebblelog: shard %d offset %d: %v", w.shard.id, b.Base(), err)) // Finish returns errors only for indexed batches
	}
	w.shard.mu.Lock()
	defer w.shard.mu.Unlock()
	w.shard.tail.committed(storage.Offset(b.Base()), int32(b.Count()), int32(b.Len()), int32(len(data)), w.shard.b.opts.DeferredBytes)
	return data
}

// commit writes and syncs the batch, and then publishes that its write sets are durable.
func (b *Backend) commit(batch *pebble.Batch, sets []writeSet) error {
	size, began := batch.Len(), time.Now()
	if err := b.write(batch, true); err != nil {
		return err
	}
	batch.Reset()
	b.committed(sets, size, began)
	return nil
}

// committed adds a commit to the statistics, and makes its records visible to readers.
func (b *Backend) committed(sets []writeSet, size int, began time.Time) {
	now := time.Now()
	b.counts.flush.observe(now.Sub(began).Seconds())
	b.counts.batch.observe(float64(size))
	b.commitCount.Add(1)
	for i := range sets {
		b.counts.append.observe(now.Sub(sets[i].began).Seconds())
		b.publish(&sets[i])
	}
}

// publish makes a durable write set visible to readers and queues its report.
func (b *Backend) publish(w *writeSet) {
	s := w.shard
	s.durable.Store(int64(w.end))
	for _, builder := range w.batches {
		b.builders.Put(builder)
	}
	b.reportQueue.add(durableReport{log: w.log, end: w.end})
	b.queueFold(s)
}

// durableReport is a call of a Log's durable callback that is due.
type durableReport struct {
	log       *Log
	end       storage.Offset
	err       error
	confirmed func() // if set, it is called instead of the durable callback
}

// reportLoop calls the durable callbacks while the next commit runs. After a failure, it reports the failure once to
// every open Log, and nothing else.
func (b *Backend) reportLoop() {
	var reports []durableReport
	for {
		var ok bool
		if reports, ok = b.reportQueue.take(reports); !ok {
			break
		}
		for i, r := range reports {
			reports[i] = durableReport{}
			if b.err() == nil {
				b.report(r)
			}
		}
	}
	if err := b.err(); err != nil {
		b.reportFailure(err)
	}
}

// report calls the durable callback of a Log. The shard has no newer Log yet, because shard.fence makes Open wait for this call.
func (b *Backend) report(r durableReport) {
	switch {
	case r.log.failed: // the Log already got an error; a commit can still finish during Depose
	case r.confirmed != nil:
		r.confirmed()
	default:
		r.log.failed = r.err != nil
		r.log.durable(r.end, r.err)
	}
	s := r.log.shard
	s.mu.Lock()
	s.reportedEnd = max(s.reportedEnd, r.end)
	s.reported.Broadcast()
	s.mu.Unlock()
}

func (b *Backend) reportFailure(err error) {
	for _, s := range b.allShards() {
		s.mu.Lock()
		log := s.log
		s.mu.Unlock()
		if log != nil && !log.failed {
			log.durable(0, err)
		}
	}
}
