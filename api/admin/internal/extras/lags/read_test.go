package lags

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/storage/recordbatch"
)

// TestChunkOf checks responses that only a real broker sends: compacted batches, and batches that are cut off.
func TestChunkOf(t *testing.T) {
	batch := func(first, last int64, offsets ...int64) []byte {
		var records []recordbatch.Record
		for _, offset := range offsets {
			records = append(records, recordbatch.Record{Offset: offset, Timestamp: 100 + offset})
		}
		return recordbatch.Encode(nil, recordbatch.Header{BaseOffset: first, LastOffsetDelta: int32(last - first), BaseTimestamp: 100}, records)
	}
	for name, tc := range map[string]struct {
		data []byte
		want string
	}{
		"inside a batch":      {batch(0, 3, 0, 1, 2, 3), "[{2 102} {3 103}] 4"},
		"gaps":                {slices.Concat(batch(0, 3, 0), batch(7, 9, 8)), "[{8 108}] 10"},
		"an empty last batch": {batch(5, 9), "[] 10"},
		"cut off":             {slices.Concat(batch(2, 2, 2), batch(3, 9, 3)[:recordbatch.HeaderSize]), "[{2 102}] 3"},
	} {
		c := chunkOf(&recordbatch.Scanner{Streaming: true}, &kmsg.FetchResponseTopicPartition{RecordBatches: slices.Clip(tc.data)}, 2)
		if got := fmt.Sprint(c.Records, c.Next); got != tc.want {
			t.Errorf("%s: %s, not %s", name, got, tc.want)
		}
	}
}
