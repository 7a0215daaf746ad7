package moves

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// source is the broker's state of some groups in one partition of __consumer_offsets. It keeps only their latest
// records, so its memory does not depend on the size of the partition.
//
// Several goroutines may call catchUp and freeze, if each of them has its own group. No other method may run at the same
// time as forget.
type source struct {
	// hidden says why kcoord cannot read the log, or is nil. If it is set, the source stays empty: see fetchRecords.
	hidden error

	begun atomic.Int64 // counts the reads of the log

	reading   *semaphore.Weighted // a lock for the next four fields
	reader    *topiclog.Reader
	scanner   recordbatch.Scanner
	codec     state.Codec
	completed int64 // the number (see begun) of the latest read that has reached the end of the log

	access *semaphore.Weighted // a read-write lock for the remaining fields; a writer acquires the full weight
	groups *state.Groups
	// writers has an entry for each wanted group. The entry maps a partition to the producer that committed its latest offset, if
	// that commit was transactional.
	writers map[string]map[state.TopicPartition]int64
}

func newSource(reader *topiclog.Reader, ids []string) *source {
	s := &source{reader: reader, groups: state.NewGroups(), writers: map[string]map[state.TopicPartition]int64{}}
	s.reading, s.access = semaphore.NewWeighted(1), semaphore.NewWeighted(math.MaxInt32)
	s.scanner.Streaming = true
	for _, id := range ids {
		s.writers[id] = map[state.TopicPartition]int64{}
	}
	return s
}

// catchUp applies the records that the broker has written before the call. Concurrent calls can share one read of the log, but
// only a read that began after they were made.
func (s *source) catchUp(ctx context.Context) error {
	if s.hidden != nil {
		return nil
	}
	earlier := s.begun.Load()
	if err := s.reading.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.reading.Release(1)
	if s.completed > earlier {
		return nil
	}
	own, consume := s.begun.Add(1), s.scanner.Fetches(s.apply)
	err := s.reader.CatchUp(ctx, func(batches []byte, from int64) (int64, error) {
		if err := s.access.Acquire(ctx, math.MaxInt32); err != nil {
			return from, err
		}
		defer s.access.Release(math.MaxInt32)
		return consume(batches, from)
	})
	if err == nil {
		s.completed = own
	}
	return err
}

// freeze calls the function use, and keeps other goroutines from changing the source's records until it returns.
func (s *source) freeze(ctx context.Context, use func() error) error {
	if err := s.access.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.access.Release(1)
	return use()
}

func (s *source) apply(b *recordbatch.Scanned) error {
	for r := range b.All {
		txn, err := b.Txn(r)
		if err != nil {
			return err
		}
		if !txn.Kind.Control() {
			if id, _, err := groupmeta.GroupOfKey(r.Key); err != nil || s.writers[string(id)] == nil {
				continue
			}
		}
		rec := s.codec.Decode(storage.Record{Key: r.Key, Value: r.Value, Time: time.UnixMilli(r.Timestamp), Txn: txn})
		rec.LegacyKey = false // the broker treats an offset's old and new key formats as one key, so the later record must win in either format
		if rec.Kind == state.KindGroup {
			s.dropFormerType(rec.Group, storage.Offset(r.Offset))
		}
		s.groups.Apply(storage.Offset(r.Offset), &rec)
		switch tp := (state.TopicPartition{Topic: rec.Topic, Partition: rec.Partition}); {
		case rec.Kind != state.KindOffset:
		case txn.Kind == storage.Pending:
			s.writers[rec.Group][tp] = txn.Producer
		default:
			delete(s.writers[rec.Group], tp)
		}
	}
	return nil
}

// dropFormerType deletes the records of the type that a group had before it became a classic group. Kafka does not always write
// tombstones for them when a classic member joins an empty group of another type. Instead, when Kafka reads its log, the record
// of a classic group replaces a group of any other type.
func (s *source) dropFormerType(id string, at storage.Offset) {
	if g := s.groups.Group(id); g != nil {
		g.Others(func(r state.Record) {
			r.Value, r.Tombstone = nil, true
			s.groups.Apply(at, &r)
		})
	}
}

// producers returns the producers whose transactions have written a group's latest offsets.
func (s *source) producers(id string) []int64 {
	return slices.Compact(slices.Sorted(maps.Values(s.writers[id])))
}

// forget removes a group from the source's memory when it is no longer needed.
func (s *source) forget(id string) {
	delete(s.writers, id)
	s.groups.Evict(id)
}
