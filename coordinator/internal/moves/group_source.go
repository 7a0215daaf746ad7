package moves

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// source is the broker's state of some groups in one partition of __consumer_offsets. It keeps only their latest
// records, so its memory does not depend on the size of the partition. One goroutine uses it at a time.
type source struct {
	reader  *topiclog.Reader
	scanner recordbatch.Scanner
	codec   state.Codec
	groups  *state.Groups
	// writers has an entry for each wanted group. It contains the producer of each partition's latest offset, if that
	// came in a transaction.
	writers map[string]map[state.TopicPartition]int64
}

func newSource(reader *topiclog.Reader, ids []string) *source {
	s := &source{reader: reader, groups: state.NewGroups(), writers: map[string]map[state.TopicPartition]int64{}}
	s.scanner.Streaming = true
	for _, id := range ids {
		s.writers[id] = map[state.TopicPartition]int64{}
	}
	return s
}

// catchUp applies the records that the broker has written since the last call.
func (s *source) catchUp(ctx context.Context) error {
	return s.reader.CatchUp(ctx, s.scanner.Fetches(s.apply))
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
		rec.LegacyKey = false // both kinds of keys name the same offset, and the broker keeps the later one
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

// dropFormerType deletes the records from before a group became classic. Kafka does not always write their tombstones when a classic
// member joins an empty group of another type. When it reads its log, the record of a classic group replaces any other group.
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

// forget frees a group that is no longer wanted.
func (s *source) forget(id string) {
	delete(s.writers, id)
	s.groups.Evict(id)
}
