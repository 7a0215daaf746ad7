package topiclog

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// script is a leader that sends prepared responses.
type script struct{ responses []kmsg.Response }

func (*script) Topic(context.Context, string) (kmsg.MetadataResponseTopic, []int32, error) {
	return kmsg.MetadataResponseTopic{}, nil, nil
}

func (s *script) Leader(context.Context, string, int32, kmsg.Request) (resp kmsg.Response, err error) {
	resp, s.responses = s.responses[0], s.responses[1:]
	return resp, nil
}

func listed(offset int64, code int16) kmsg.Response {
	p := kmsg.ListOffsetsResponseTopicPartition{Offset: offset, ErrorCode: code}
	return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Partitions: []kmsg.ListOffsetsResponseTopicPartition{p}}}}
}

func fetched(code int16, batches ...[]byte) kmsg.Response {
	p := kmsg.FetchResponseTopicPartition{ErrorCode: code, RecordBatches: slices.Concat(batches...)}
	return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{p}}}}
}

// batch returns a batch from first to last, in which compaction has kept some offsets.
func batch(first, last int64, kept ...int64) []byte {
	var records []recordbatch.Record
	for _, offset := range kept {
		records = append(records, recordbatch.Record{Offset: offset, Value: make([]byte, 1000)})
	}
	return recordbatch.Compress(nil, recordbatch.Encode(nil, recordbatch.Header{BaseOffset: first, LastOffsetDelta: int32(last - first)}, records))
}

func TestReaderFollowsCompactionAndElections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := &script{[]kmsg.Response{
			listed(0, kerr.OffsetNotAvailable.Code), listed(30, 0), listed(2, 0),
			fetched(0, batch(2, 5, 3), batch(6, 9, 6)[:70]),
			fetched(kerr.OffsetOutOfRange.Code), listed(10, 0),
			fetched(0), fetched(0, batch(10, 19, 10, 19), batch(20, 29)),
			listed(30, 0),
			listed(31, 0), fetched(kerr.OffsetOutOfRange.Code), listed(10, 0),
		}}
		topic, _ := Open(t.Context(), leader, "t")
		reader := topic.Reader(0)
		var offsets []int64
		for i, isLost := range []bool{false, false, true} {
			err := reader.CatchUp(t.Context(), new(recordbatch.Scanner).Fetches(func(b *recordbatch.Scanned) error {
				for _, r := range b.Records {
					offsets = append(offsets, r.Offset)
				}
				return nil
			}))
			if (err != nil) != isLost || !slices.Equal(offsets, []int64{3, 10, 19}) || reader.Next() != 30 {
				t.Fatalf("call %d has read %v, up to %d: %v", i, offsets, reader.Next(), err)
			}
		}
	})
}

// elected is a script whose leader has an epoch.
type elected struct {
	script
	epoch int32
}

func (e *elected) Leader(ctx context.Context, topic string, partition int32, req kmsg.Request) (kmsg.Response, error) {
	*cluster.CurrentLeaderEpoch(req) = e.epoch
	return e.script.Leader(ctx, topic, partition, req)
}

func epochEnd(offset int64) kmsg.Response {
	p := kmsg.OffsetForLeaderEpochResponseTopicPartition{EndOffset: offset}
	return &kmsg.OffsetForLeaderEpochResponse{Topics: []kmsg.OffsetForLeaderEpochResponseTopic{{Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{p}}}}
}

func TestReaderNoticesTruncation(t *testing.T) {
	for name, c := range map[string]struct {
		epoch     int32 // after the reader has consumed ten offsets in epoch 5
		responses []kmsg.Response
		wantErr   string
	}{
		"clean election":          {6, []kmsg.Response{listed(20, 0), epochEnd(10), fetched(0, batch(10, 19, 19))}, "<nil>"},
		"shorter log":             {5, []kmsg.Response{listed(7, 0)}, "truncated to offset 7"},
		"other records":           {6, []kmsg.Response{listed(10, 0), epochEnd(7)}, "truncated to offset 7"},
		"other records, and more": {6, []kmsg.Response{listed(20, 0), epochEnd(7)}, "truncated to offset 7"},
		"older leader":            {4, []kmsg.Response{listed(10, 0)}, "deposed"},
	} {
		t.Run(name, func(t *testing.T) {
			leader := &elected{script{append([]kmsg.Response{listed(10, 0), listed(0, 0), fetched(0, batch(0, 9, 9))}, c.responses...)}, 5}
			topic, _ := Open(t.Context(), leader, "t")
			reader, consume := topic.Reader(0), new(recordbatch.Scanner).Fetches(func(*recordbatch.Scanned) error { return nil })
			if err := reader.CatchUp(t.Context(), consume); err != nil {
				t.Fatal(err)
			}
			leader.epoch = c.epoch
			if err := reader.CatchUp(t.Context(), consume); !strings.Contains(fmt.Sprint(err), c.wantErr) || len(leader.responses) > 0 {
				t.Errorf("got %v with %d responses left, want %s", err, len(leader.responses), c.wantErr)
			}
		})
	}
}
