package legacy

import (
	"context"
	"encoding/binary"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/storage/recordbatch"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

// brokerFunc is a broker that answers with a function.
type brokerFunc func(kmsg.Request) kmsg.Response

func (f brokerFunc) Tell(req kmsg.Request) error {
	f(req)
	return nil
}

func (f brokerFunc) Ask(req kmsg.Request, admit func(int) error) (kmsg.Response, error) {
	resp := f(req)
	return resp, admit(len(resp.AppendTo(nil)))
}

// translate translates a request, and checks that no memory stays reserved.
func translate[R kmsg.Response](t rapid.TB, req kmsg.Request, current int16, broker brokerFunc) (resp R, err error) {
	tr := NewTranslator()
	r := Request{Request: req, Current: current, Broker: broker, Refused: func(string, int32, int16, error) {}}
	err = tr.Translate(context.Background(), r, func(r kmsg.Response) { resp = r.(R) })
	if !tr.memory.TryAcquire(totalBytes) || !tr.fetchMemory.TryAcquire(totalBytes) {
		t.Error("memory is still reserved")
	}
	return resp, err
}

// partitionLog is a partition of a simulated broker.
type partitionLog struct {
	batches [][]byte
	offsets []int64 // of the records that are not markers
	end     int64
}

// add appends a batch with records of these sizes, or a marker if there are none.
func (l *partitionLog) add(sizes ...int) {
	h := recordbatch.Header{BaseOffset: l.end, LastOffsetDelta: int32(max(len(sizes)-1, 0))}
	var records []recordbatch.Record
	for i, size := range sizes {
		records = append(records, recordbatch.Record{Offset: l.end + int64(i), Value: make([]byte, size)})
		l.offsets = append(l.offsets, l.end+int64(i))
	}
	if len(sizes) == 0 {
		h.Attributes, records = recordbatch.Transactional|recordbatch.Control, []recordbatch.Record{{Offset: l.end, Key: make([]byte, 4)}}
	}
	l.batches, l.end = append(l.batches, recordbatch.Encode(nil, h, records)), h.NextOffset()
}

// serving returns a broker that applies the limits of a Fetch like Kafka: only the first batch may exceed them.
func serving(logs []partitionLog) brokerFunc {
	return func(r kmsg.Request) kmsg.Response {
		req, topic, sent := r.(*kmsg.FetchRequest), kmsg.FetchResponseTopic{Topic: "t"}, 0
		for _, p := range req.Topics[0].Partitions {
			l, limit := logs[p.Partition], max(min(int(p.PartitionMaxBytes), int(req.MaxBytes)-sent), 0)
			var data []byte
			for _, batch := range l.batches {
				if h, _ := recordbatch.ReadHeader(batch); h.NextOffset() > p.FetchOffset && len(data) <= limit {
					if sent == 0 && data == nil {
						limit = max(limit, len(batch))
					}
					data = append(data, batch...)
				}
			}
			data = data[:min(limit, len(data))]
			sent += len(data)
			topic.Partitions = append(topic.Partitions, kmsg.FetchResponseTopicPartition{Partition: p.Partition, HighWatermark: l.end, RecordBatches: data})
		}
		return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{topic}}
	}
}

func fetchOf(version int16, partitions int, limit int32) *kmsg.FetchRequest {
	req := &kmsg.FetchRequest{Version: version, MaxBytes: 1 << 30, Topics: []kmsg.FetchRequestTopic{{Topic: "t"}}}
	for p := range int32(partitions) {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.FetchRequestTopicPartition{Partition: p, PartitionMaxBytes: limit})
	}
	return req
}

func mustFetch(t rapid.TB, req *kmsg.FetchRequest, broker brokerFunc) []kmsg.FetchResponseTopicPartition {
	resp, err := translate[*kmsg.FetchResponse](t, req, 4, broker)
	if err != nil {
		t.Fatal(err)
	}
	return resp.Topics[0].Partitions
}

// offsetsIn returns the offsets of the whole messages in a set.
func offsetsIn(set []byte) (offsets []int64) {
	for {
		_, first := recordbatch.Cut(set, 0)
		if first == 0 {
			return offsets
		}
		offsets, set = append(offsets, int64(binary.BigEndian.Uint64(set))), set[first:]
	}
}

// TestClientsReadEverything simulates a client that stops at the first empty response. It raises a partition's limit
// when it gets only the beginning of a message.
func TestClientsReadEverything(t *testing.T) {
	slow.LimitChecks(t)
	rapid.Check(t, func(t *rapid.T) {
		logs := make([]partitionLog, rapid.IntRange(1, 4).Draw(t, "partitions"))
		for i := range logs {
			for _, sizes := range rapid.SliceOf(rapid.SliceOfN(rapid.IntRange(0, 500), 0, 2)).Draw(t, "batches") {
				logs[i].add(sizes...)
			}
		}
		req := fetchOf(rapid.Int16Range(0, 3).Draw(t, "version"), len(logs), rapid.Int32Range(1, 1000).Draw(t, "limit"))
		req.MaxBytes = rapid.Int32Range(0, 2000).Draw(t, "total")
		read := make([][]int64, len(logs))
		for size := 1; size > 0; {
			size = 0
			for i, got := range mustFetch(t, req, serving(logs)) {
				p, offsets, n := &req.Topics[0].Partitions[i], offsetsIn(got.RecordBatches), len(got.RecordBatches)
				mayExceed := n == 0 || req.Version == 3 && size == 0 && len(offsets) == 1
				if size += n; !mayExceed && (n > int(p.PartitionMaxBytes) || req.Version == 3 && size > int(req.MaxBytes)) {
					t.Fatalf("partition %d has %d bytes, and the response %d", i, n, size)
				}
				read[i] = append(read[i], offsets...)
				if len(offsets) > 0 {
					p.FetchOffset = offsets[len(offsets)-1] + 1
				} else if n > 0 {
					p.PartitionMaxBytes *= 2
				}
			}
		}
		for i := range logs {
			if !slices.Equal(read[i], logs[i].offsets) {
				t.Fatalf("partition %d: read %v, want %v", i, read[i], logs[i].offsets)
			}
		}
	})
}

func TestBusyPartitionDoesNotHideOthers(t *testing.T) {
	logs := make([]partitionLog, 3)
	logs[0].add(1)
	logs[1].add(50, 50, 50)
	for range 10_000 {
		logs[2].add()
	}
	logs[2].add(1)
	for i, p := range mustFetch(t, fetchOf(2, 3, 100), serving(logs)) {
		if got := offsetsIn(p.RecordBatches); !slices.Equal(got, logs[i].offsets[:1]) {
			t.Errorf("partition %d: %v", i, got)
		}
	}
}

func TestFetchWaitsBehindFinalMarker(t *testing.T) {
	logs := make([]partitionLog, 1)
	logs[0].add()
	req := fetchOf(1, 1, 1000)
	req.MaxWaitMillis = 3_600_000
	got := mustFetch(t, req, func(r kmsg.Request) kmsg.Response {
		if f := r.(*kmsg.FetchRequest); f.Topics[0].Partitions[0].FetchOffset == 1 && f.MaxWaitMillis > 0 {
			logs[0].add(1) // arrives while the broker waits
		}
		return serving(logs)(r)
	})
	if offsets := offsetsIn(got[0].RecordBatches); !slices.Equal(offsets, []int64{1}) {
		t.Errorf("offsets: %v", offsets)
	}
}

func TestFullResponsesStarveNoPartition(t *testing.T) {
	logs := make([]partitionLog, 2)
	logs[0].add(maxFetchBytes * 2 / 3)
	logs[1] = logs[0]
	for range 64 {
		got := mustFetch(t, fetchOf(0, 2, 1<<30), serving(logs))
		if size := len(got[0].RecordBatches) + len(got[1].RecordBatches); size > maxFetchBytes {
			t.Fatalf("%d bytes", size)
		}
		if len(offsetsIn(got[1].RecordBatches)) > 0 {
			return
		}
	}
	t.Error("the second partition never gets its turn")
}

func TestDamagedBatchIsNotSkipped(t *testing.T) {
	logs := make([]partitionLog, 1)
	for range 3 {
		logs[0].add(10)
	}
	logs[0].batches[1][recordbatch.HeaderSize]++
	req := fetchOf(3, 1, 1000)
	if p := mustFetch(t, req, serving(logs))[0]; p.ErrorCode != 0 || len(offsetsIn(p.RecordBatches)) != 1 {
		t.Errorf("before the batch: %+v", p)
	}
	req.Topics[0].Partitions[0].FetchOffset = 1
	if p := mustFetch(t, req, serving(logs))[0]; p.ErrorCode != 2 || len(p.RecordBatches) > 0 {
		t.Errorf("at the batch: %+v", p)
	}
}
