package legacy

import (
	"context"
	"math"
	"reflect"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// topicBroker is a simulated broker with one topic. It answers probes like Kafka.
type topicBroker struct {
	logs        []partitionLog
	id          byte
	code        int16 // for all partitions
	start       int64 // of all logs
	epochEnd    int64 // 0: the end of the log
	isThrottled bool
	sent        int // bytes of records
}

func (b *topicBroker) answer(r kmsg.Request) kmsg.Response {
	req, isFetch := r.(*kmsg.FetchRequest)
	switch {
	case !isFetch:
		return &kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{{Topic: new("t"), TopicID: [16]byte{b.id}}}}
	case b.isThrottled:
		return &kmsg.FetchResponse{ThrottleMillis: 1}
	}
	resp := serving(b.logs)(r).(*kmsg.FetchResponse)
	topic := &resp.Topics[0]
	for i, asked := range req.Topics[0].Partitions {
		p := &topic.Partitions[i]
		p.ErrorCode, p.LogStartOffset = b.code, b.start
		switch {
		case req.Version == ProbeVersion && req.Topics[0].TopicID[0] != b.id:
			p.ErrorCode = kerr.UnknownTopicID.Code
		case asked.FetchOffset < b.start:
			p.ErrorCode = kerr.OffsetOutOfRange.Code
		case b.epochEnd > 0:
			p.DivergingEpoch.EndOffset = b.epochEnd
		default:
			p.DivergingEpoch.EndOffset = p.HighWatermark
		}
		b.sent += len(p.RecordBatches)
	}
	if req.Version == ProbeVersion {
		topic.Topic, topic.TopicID = "", req.Topics[0].TopicID
	}
	return resp
}

// filledLogs returns partitions with batches of equal records.
func filledLogs(partitions, batches, records, size int) []partitionLog {
	var l partitionLog
	for range batches {
		l.add(slices.Repeat([]int{size}, records)...)
	}
	return slices.Repeat([]partitionLog{l}, partitions)
}

// consumer is the connection of an old client.
type consumer struct {
	tr     *Translator
	broker *topicBroker
	cache  Cache
	req    *kmsg.FetchRequest
}

// poll fetches once, and advances the offsets.
func (c *consumer) poll(t *testing.T) (got []kmsg.FetchResponseTopicPartition) {
	t.Helper()
	c.req.ReplicaID = -1
	err := c.tr.Translate(t.Context(), Request{Request: c.req, Broker: brokerFunc(c.broker.answer), Cache: &c.cache}, func(r kmsg.Response) {
		for _, topic := range r.(*kmsg.FetchResponse).Topics {
			got = topic.Partitions
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range got {
		offset := &c.req.Topics[0].Partitions[p.Partition].FetchOffset
		*offset = offsetAfter(p.RecordBatches, *offset)
	}
	return got
}

func TestBatchesAreFetchedOnce(t *testing.T) {
	defer runtime.GC() // see TestGrowingFetchWaitsForMemory
	defer runtime.GC()
	for version := range int16(4) {
		for _, isCompressed := range []bool{false, true} {
			b := &topicBroker{id: 1, logs: filledLogs(3, 3, 300, 1000)}
			stored := 0
			for i, batch := range b.logs[0].batches {
				if isCompressed {
					b.logs[0].batches[i] = withZstd(t, batch)
				}
				stored += len(b.logs) * len(b.logs[0].batches[i])
			}
			c := consumer{tr: NewTranslator(), broker: b, req: fetchOf(version, len(b.logs), 32<<10)}
			c.req.MaxBytes = 48 << 10
			read := make([][]int64, len(b.logs))
			for more := true; more; {
				more = false
				for _, p := range c.poll(t) {
					read[p.Partition] = append(read[p.Partition], offsetsIn(p.RecordBatches)...)
					more = more || len(p.RecordBatches) > 0
				}
			}
			for i := range read {
				if !slices.Equal(read[i], b.logs[i].offsets) {
					t.Errorf("version %d, compressed %t: partition %d has the offsets %v", version, isCompressed, i, read[i])
				}
			}
			// The simulated broker also sends the beginning of each batch that exceeds a limit.
			if b.sent > 2*stored {
				t.Errorf("version %d, compressed %t: the broker has sent %d bytes for %d", version, isCompressed, b.sent, stored)
			}
			c.cache.Clear()
			if c.tr.caches.bytes != 0 {
				t.Errorf("%d bytes stay cached", c.tr.caches.bytes)
			}
		}
	}
}

// TestCacheIsNeverStale compares a consumer that has a cached batch with one that has none.
func TestCacheIsNeverStale(t *testing.T) {
	other := filledLogs(1, 2, 100, 70)
	for name, change := range map[string]func(b *topicBroker, offset *int64){
		"nothing":         func(*topicBroker, *int64) {},
		"seek back":       func(_ *topicBroker, offset *int64) { *offset = 0 },
		"seek in batch":   func(_ *topicBroker, offset *int64) { *offset = 150 },
		"seek to the end": func(_ *topicBroker, offset *int64) { *offset = 200 },
		"new records":     func(b *topicBroker, _ *int64) { b.logs[0].add() },
		"recreated topic": func(b *topicBroker, _ *int64) { b.logs, b.id = other, 2 },
		"truncation":      func(b *topicBroker, _ *int64) { b.logs, b.epochEnd = other, 100 },
		"deleted records": func(b *topicBroker, _ *int64) { b.start = 150 },
		"revoked right":   func(b *topicBroker, _ *int64) { b.code = kerr.TopicAuthorizationFailed.Code },
		"throttled":       func(b *topicBroker, _ *int64) { b.isThrottled = true },
		"compaction":      func(b *topicBroker, _ *int64) { b.logs = other; time.Sleep(maxCacheAge + 1) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := &topicBroker{id: 1, logs: filledLogs(1, 2, 100, 50)}
				c := consumer{tr: NewTranslator(), broker: b, req: fetchOf(2, 1, 1000)}
				offset := &c.req.Topics[0].Partitions[0].FetchOffset
				*offset = 100
				c.poll(t)
				change(b, offset)
				fresh := consumer{tr: c.tr, broker: b, req: fetchOf(2, 1, 1000)}
				fresh.req.Topics[0].Partitions[0].FetchOffset = *offset
				if got, want := c.poll(t), fresh.poll(t); !reflect.DeepEqual(got, want) {
					t.Errorf("got %+v, want %+v", got, want)
				}
			})
		})
	}
}

func TestCachesShareOneLimit(t *testing.T) {
	var all caches
	batch, connections := make([]byte, cacheBytes/4), make([]Cache, 10)
	for i := range connections {
		all.put(&cacheEntry{cache: &connections[i], batches: batch})
		if all.get(&connections[0], topicPartition{}) == nil || all.bytes > cacheBytes {
			t.Fatalf("with %d connections: %d bytes, or the entry in use was evicted", i+1, all.bytes)
		}
	}
}

// TestStalledConsumers adds consumers that never read their responses. Each must get its response nevertheless.
func TestStalledConsumers(t *testing.T) {
	for name, tc := range map[string]struct {
		logs             []partitionLog
		consumers        int
		closesConnection bool
	}{
		"small messages": {filledLogs(1, 300, 30, 1000), 700, false},
		"large messages": {filledLogs(1, 1, 1, 4<<20), 40, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tr, start, closed := NewTranslator(), time.Now(), 0
				for range tc.consumers {
					ctx, abort := context.WithCancel(t.Context())
					r := Request{Request: fetchOf(2, 1, math.MaxInt32), Broker: serving(tc.logs), Abort: func() { closed++; abort() }}
					size := make(chan int)
					go tr.Translate(ctx, r, func(r kmsg.Response) {
						size <- len(r.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches)
						<-ctx.Done()
					})
					if <-size == 0 {
						t.Fatal("an empty response")
					}
				}
				if waited := time.Since(start); closed > 0 != tc.closesConnection || waited > 2*slowAfter {
					t.Errorf("%d connections were closed, and the consumers waited for %s", closed, waited)
				}
			})
		})
	}
}

// TestCachedResponseHasAllPartitions fills a response from the cache. Sarama fails if a partition is missing.
func TestCachedResponseHasAllPartitions(t *testing.T) {
	b := &topicBroker{id: 1, logs: append(filledLogs(1, 1, 300, 1000), partitionLog{})}
	c := consumer{tr: NewTranslator(), broker: b, req: fetchOf(3, len(b.logs), 32<<10)}
	c.req.MaxBytes = 16 << 10
	for range 3 {
		if got := c.poll(t); len(got) != 2 || got[1].Partition != 1 || got[1].ErrorCode != 0 || got[1].RecordBatches == nil {
			t.Fatalf("the response has %d partitions, or a bad second one", len(got))
		}
	}
}
