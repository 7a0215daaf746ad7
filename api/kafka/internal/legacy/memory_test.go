package legacy

import (
	"encoding/binary"
	"hash/crc32"
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/storage/recordbatch"
)

// withZstd compresses a batch.
func withZstd(t *testing.T, batch []byte) []byte {
	var b kmsg.RecordBatch
	if err := b.ReadFrom(batch); err != nil {
		t.Fatal(err)
	}
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	if err != nil {
		t.Fatal(err)
	}
	b.Attributes, b.Records = 4, encoder.EncodeAll(b.Records, nil)
	b.Length = int32(recordbatch.HeaderSize - 12 + len(b.Records))
	out := b.AppendTo(nil)
	binary.BigEndian.PutUint32(out[17:], crc32.Checksum(out[21:], crc32.MakeTable(crc32.Castagnoli)))
	return out
}

func TestGrowingFetchWaitsForMemory(t *testing.T) {
	// A pooled zstd decoder has a channel that works only in its own bubble. Two collections empty the pool.
	defer runtime.GC()
	defer runtime.GC()
	logs := make([]partitionLog, 1)
	logs[0].add()
	logs[0].add(4 * freeBytes)
	logs[0].batches[1] = withZstd(t, logs[0].batches[1])
	synctest.Test(t, func(t *testing.T) {
		tr := NewTranslator()
		tr.fetchMemory.TryAcquire(totalBytes)
		var got []int64
		done := make(chan error)
		go func() {
			done <- tr.Translate(t.Context(), Request{Request: fetchOf(3, 1, 1), Broker: serving(logs)}, func(r kmsg.Response) {
				got = offsetsIn(r.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches)
			})
		}()
		synctest.Wait()
		tr.fetchMemory.Release(totalBytes)
		if err := <-done; err != nil || len(got) != 1 {
			t.Errorf("offsets %v, error %v", got, err)
		}
	})
}

// TestGrowingProduceWaitsForMemory sends a message that is smaller than its batch, while fetches hold all their memory.
func TestGrowingProduceWaitsForMemory(t *testing.T) {
	var l partitionLog
	l.add(freeBytes)
	set, _, _ := recordbatch.DownConvert(nil, l.batches[0], recordbatch.Down{MaxPlain: maxPlainBytes})
	req := &kmsg.ProduceRequest{Topics: []kmsg.ProduceRequestTopic{{Partitions: []kmsg.ProduceRequestTopicPartition{{Records: set}}}}}
	synctest.Test(t, func(t *testing.T) {
		tr, taken, sent := NewTranslator(), int64(totalBytes-2*len(set)), 0
		tr.fetchMemory.TryAcquire(totalBytes)
		tr.memory.TryAcquire(taken)
		broker := brokerFunc(func(kmsg.Request) kmsg.Response { sent++; return nil })
		done := make(chan error)
		go func() { done <- tr.Translate(t.Context(), Request{Request: req, Broker: broker}, nil) }()
		synctest.Wait()
		tr.memory.Release(taken)
		if err := <-done; err != nil || sent != 1 {
			t.Errorf("%d requests, error %v", sent, err)
		}
	})
}
