package commitlog

import (
	"context"
	"encoding/binary"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// leader has one partition, with one record in each batch. A fetch returns one batch.
type leader struct {
	epoch   int32
	batches [][]byte
	fetches int
	fetched func()
}

func (l *leader) commit(group string, millis int64) {
	codec := state.Codec{Versions: metadataversion.Writes(metadataversion.Latest, metadataversion.Defaults(metadataversion.Latest))}
	key, value, _ := codec.Append(nil, nil, &state.Record{Kind: state.KindOffset, Group: group, Topic: "t", Offset: state.Offset{Committed: time.UnixMilli(millis)}})
	var builder recordbatch.Builder
	builder.Reset(int64(len(l.batches)), storage.Txn{})
	builder.Append(key, value, 0)
	batch := builder.Finish()
	const atLeaderEpoch = 12
	binary.BigEndian.PutUint32(batch[atLeaderEpoch:], uint32(l.epoch))
	l.batches = append(l.batches, batch)
}

func (l *leader) Topic(context.Context, string) (kmsg.MetadataResponseTopic, []int32, error) {
	return kmsg.MetadataResponseTopic{Partitions: make([]kmsg.MetadataResponseTopicPartition, 1)}, nil, nil
}

func (l *leader) Leader(ctx context.Context, _ string, _ int32, req kmsg.Request) (kmsg.Response, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	*cluster.CurrentLeaderEpoch(req) = l.epoch
	end := int64(len(l.batches))
	switch r := req.(type) {
	case *kmsg.ListOffsetsRequest:
		p := kmsg.ListOffsetsResponseTopicPartition{}
		if r.Topics[0].Partitions[0].Timestamp == -1 {
			p.Offset = end
		}
		return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Partitions: []kmsg.ListOffsetsResponseTopicPartition{p}}}}, nil
	case *kmsg.FetchRequest:
		l.fetches++
		l.fetched()
		p := kmsg.FetchResponseTopicPartition{RecordBatches: l.batches[r.Topics[0].Partitions[0].FetchOffset]}
		return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{p}}}}, nil
	}
	t := kmsg.OffsetForLeaderEpochResponseTopic{Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{{EndOffset: end}}}
	return &kmsg.OffsetForLeaderEpochResponse{Topics: []kmsg.OffsetForLeaderEpochResponseTopic{t}}, nil
}

func TestLatest(t *testing.T) {
	interrupted, cancel := context.WithCancel(t.Context())
	defer cancel()
	broker := &leader{fetched: cancel}
	log := New(broker)
	expect := func(millis int64, precedesElection bool) {
		t.Helper()
		if got, err := log.Latest(t.Context(), "g"); got.Time.UnixMilli() != millis || got.PrecedesElection != precedesElection {
			t.Fatalf("got %+v and %v, want %d and %t", got, err, millis, precedesElection)
		}
	}
	broker.commit("g", 100)
	broker.commit("g", 200)
	if _, err := log.Latest(interrupted, "g"); !errors.Is(err, context.Canceled) {
		t.Fatalf("after half of the log: %v", err)
	}
	expect(200, false)
	if _, err := log.Latest(t.Context(), "other"); !errors.Is(err, ErrNoCommit) || broker.fetches != 2 {
		t.Fatalf("got %v after %d fetches of two batches", err, broker.fetches)
	}

	broker.batches, broker.epoch = broker.batches[:1], 1
	if got, err := log.Latest(t.Context(), "g"); err == nil {
		t.Fatalf("got %+v from a truncated log", got)
	}
	expect(100, true)
	broker.commit("g", 300)
	expect(300, false)
}

func TestStillReadingOnlyWhileTheReaderAdvances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := &leader{}
		for millis := range int64(10) {
			broker.commit("g", millis)
		}
		log := New(broker)
		for range 3 {
			ctx, cancel := context.WithCancel(t.Context())
			broker.fetched = cancel
			for _, group := range []string{"g", "gets no time"} {
				if _, err := log.Latest(ctx, group); !errors.Is(err, ErrStillReading) {
					t.Fatalf("group %q after a fetch: %v", group, err)
				}
			}
			time.Sleep(maxStall)
			if _, err := log.Latest(ctx, "g"); err == nil || errors.Is(err, ErrStillReading) {
				t.Fatalf("without progress: %v", err)
			}
		}
	})
}
