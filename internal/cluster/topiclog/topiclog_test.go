package topiclog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// leader leads the only partition of a topic. It sends its prepared responses, and then calls answer.
type leader struct {
	epoch     int32
	responses []kmsg.Response
	answer    func(kmsg.Request) kmsg.Response
	verified  int32 // the epoch in the latest OffsetForLeaderEpoch
}

func (l *leader) Send(_ context.Context, _ int32, req kmsg.Request) (resp kmsg.Response, err error) {
	req.SetVersion(cmp.Or(req.GetVersion(), req.MaxVersion()))
	switch req := req.(type) {
	case *kmsg.MetadataRequest:
		t := kmsg.MetadataResponseTopic{TopicID: [16]byte{1}, Partitions: []kmsg.MetadataResponseTopicPartition{{LeaderEpoch: l.epoch}}}
		return &kmsg.MetadataResponse{Brokers: make([]kmsg.MetadataResponseBroker, 1), Topics: []kmsg.MetadataResponseTopic{t}}, nil
	case *kmsg.OffsetForLeaderEpochRequest:
		l.verified = req.Topics[0].Partitions[0].LeaderEpoch
	}
	if len(l.responses) > 0 {
		resp, l.responses = l.responses[0], l.responses[1:]
	} else {
		resp = l.answer(req)
	}
	resp.SetVersion(req.GetVersion())
	return resp, nil
}

func (l *leader) open(t *testing.T) Topic {
	topic, err := Open(t.Context(), cluster.New(l), "t")
	if err != nil {
		t.Fatal(err)
	}
	return topic
}

func (l *leader) tail(t *testing.T, p Part) Part {
	l.open(t).Tail(t.Context(), l, []*Part{&p})
	return p
}

func listed(offset int64, code int16) kmsg.Response {
	p := kmsg.ListOffsetsResponseTopicPartition{Offset: offset, ErrorCode: code}
	return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Partitions: []kmsg.ListOffsetsResponseTopicPartition{p}}}}
}

func fetched(code int16, batches ...[]byte) *kmsg.FetchResponse {
	p := kmsg.FetchResponseTopicPartition{ErrorCode: code, RecordBatches: slices.Concat(batches...), PreferredReadReplica: -1}
	return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{p}}}}
}

func epochEnd(epoch int32, offset int64) kmsg.Response {
	p := kmsg.OffsetForLeaderEpochResponseTopicPartition{LeaderEpoch: epoch, EndOffset: offset}
	return &kmsg.OffsetForLeaderEpochResponse{Topics: []kmsg.OffsetForLeaderEpochResponseTopic{{Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{p}}}}
}

// batch returns a batch from first to last, in which compaction has kept some offsets.
func batch(first, last int64, kept ...int64) []byte {
	var records []recordbatch.Record
	for _, offset := range kept {
		records = append(records, recordbatch.Record{Offset: offset, Value: make([]byte, 1000)})
	}
	return recordbatch.Compress(nil, recordbatch.Encode(nil, recordbatch.Header{BaseOffset: first, LastOffsetDelta: int32(last - first)}, records))
}

// batchOfEpoch returns a batch without records.
func batchOfEpoch(epoch int32, first, last int64) []byte {
	return recordbatch.Encode(nil, recordbatch.Header{BaseOffset: first, LastOffsetDelta: int32(last - first), LeaderEpoch: epoch}, nil)
}

// collect appends the offsets of the consumed records.
func collect(offsets *[]int64) Consume {
	return new(recordbatch.Scanner).Fetches(func(b *recordbatch.Scanned) error {
		for _, r := range b.Records {
			*offsets = append(*offsets, r.Offset)
		}
		return nil
	})
}

func TestReaderFollowsCompactionAndElections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		outside := fetched(kerr.OffsetOutOfRange.Code)
		l := &leader{responses: []kmsg.Response{
			listed(0, kerr.OffsetNotAvailable.Code), listed(30, 0), outside, listed(2, 0),
			fetched(0, batch(2, 5, 3), batch(6, 9, 6)[:70]),
			outside, listed(10, 0),
			fetched(0), fetched(0), fetched(0, batch(10, 19, 10, 19), batch(20, 29)),
			listed(30, 0),
			listed(31, 0), outside, listed(10, 0), listed(20, 0),
			listed(31, 0), outside, listed(10, 0), listed(31, 0),
			listed(31, 0), new(kmsg.FetchResponse),
		}}
		reader := l.open(t).Reader(0)
		var offsets []int64
		for i, want := range []string{"<nil>", "<nil>", "truncated to offset 20", "OFFSET_OUT_OF_RANGE", "does not contain"} {
			err := reader.CatchUp(t.Context(), collect(&offsets))
			if !strings.Contains(fmt.Sprint(err), want) || !slices.Equal(offsets, []int64{3, 10, 19}) || reader.Next() != 30 {
				t.Fatalf("call %d has read %v, up to %d: %v", i, offsets, reader.Next(), err)
			}
		}
	})
}

func TestReaderNoticesTruncation(t *testing.T) {
	for name, c := range map[string]struct {
		epoch     int32 // after the leader of epoch 5 has sent ten offsets, the last of them from epoch 3
		responses []kmsg.Response
		wantErr   string
	}{
		"clean election":          {6, []kmsg.Response{listed(20, 0), epochEnd(3, 10), fetched(0, batch(10, 19, 19))}, "<nil>"},
		"shorter log":             {5, []kmsg.Response{listed(7, 0)}, "truncated to offset 7"},
		"other records":           {6, []kmsg.Response{listed(10, 0), epochEnd(3, 7)}, "truncated to offset 7"},
		"other records, and more": {6, []kmsg.Response{listed(20, 0), epochEnd(3, 7)}, "truncated to offset 7"},
		"longer earlier epoch":    {6, []kmsg.Response{listed(10, 0), epochEnd(2, 10)}, "truncated to offset 10 or earlier"},
		"unknown epoch":           {6, []kmsg.Response{listed(10, 0), epochEnd(-1, -1)}, "cannot tell"},
		"older leader":            {4, []kmsg.Response{listed(10, 0)}, "deposed"},
	} {
		t.Run(name, func(t *testing.T) {
			first := fetched(0, batchOfEpoch(2, 0, 4), batchOfEpoch(3, 5, 9), batchOfEpoch(4, 10, 19)[:30])
			l := &leader{epoch: 5, responses: append([]kmsg.Response{listed(10, 0), first}, c.responses...)}
			reader, consume := l.open(t).Reader(0), collect(new([]int64))
			if err := reader.CatchUp(t.Context(), consume); err != nil {
				t.Fatal(err)
			}
			l.epoch = c.epoch
			if err := reader.CatchUp(t.Context(), consume); !strings.Contains(fmt.Sprint(err), c.wantErr) || len(l.responses) > 0 {
				t.Errorf("got %v with %d responses left, want %s", err, len(l.responses), c.wantErr)
			}
			if c.epoch > 5 && l.verified != 3 {
				t.Errorf("the reader has asked for epoch %d, and not for that of its last batch", l.verified)
			}
		})
	}
}

func TestTailNoticesTruncation(t *testing.T) {
	for name, c := range map[string]struct {
		epoch   int32
		answer  kmsg.Response
		wantCut int64 // 0: no truncation
		wantErr error
	}{
		"clean election":        {6, epochEnd(3, 12), 0, nil},
		"unknown epoch":         {6, epochEnd(-1, -1), 0, nil},
		"shorter epoch":         {6, epochEnd(3, 7), 7, nil},
		"shorter earlier epoch": {6, epochEnd(2, 7), 7, nil},
		"longer earlier epoch":  {6, epochEnd(2, 15), 10, nil},
		"older leader":          {2, epochEnd(2, 7), 0, errOldLeader},
	} {
		l := &leader{epoch: c.epoch, responses: []kmsg.Response{c.answer, fetched(0)}}
		p := l.tail(t, Part{From: 10, Verify: Position{10, 3}})
		if !errors.Is(p.Err, c.wantErr) || p.IsTruncated != (c.wantCut > 0) || p.IsTruncated && p.End != c.wantCut {
			t.Errorf("%s: got %+v", name, p)
		}
	}
}

func TestLeaderPrefersAnotherReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &leader{responses: []kmsg.Response{listed(1, 0)}, answer: func(req kmsg.Request) kmsg.Response {
			if req.GetVersion() < 11 {
				return fetched(0, batch(0, 0, 0))
			}
			resp := fetched(0)
			resp.Topics[0].Partitions[0].PreferredReadReplica = 2
			return resp
		}}
		var offsets []int64
		if err := l.open(t).Reader(0).CatchUp(t.Context(), collect(&offsets)); err != nil || len(offsets) != 1 {
			t.Errorf("the reader got %v and %v", offsets, err)
		}
		if p := l.tail(t, Part{}); p.Err != nil || len(p.Batches) == 0 {
			t.Errorf("Tail got %+v", p)
		}
	})
}

const quotaBatches, quotaBatchBytes = 30, 100 << 10

// withQuota returns a leader that enforces a consumer_byte_rate over ten seconds, as Kafka does.
func withQuota(t *testing.T, rate int) *leader {
	const window, overhead = 10, 100
	var log []byte
	for offset := range int64(quotaBatches) {
		log = recordbatch.Encode(log, recordbatch.Header{BaseOffset: offset}, []recordbatch.Record{{Offset: offset, Value: make([]byte, quotaBatchBytes)}})
	}
	sent := map[time.Time]int{}
	var mutedUntil time.Time
	return &leader{answer: func(req kmsg.Request) kmsg.Response {
		fetch, isFetch := req.(*kmsg.FetchRequest)
		if !isFetch {
			return listed(quotaBatches, 0)
		}
		if time.Now().Before(mutedUntil) {
			t.Fatal("a fetch has ignored the throttle time")
		}
		size := len(log) / quotaBatches
		data := log[size*int(fetch.Topics[0].Partitions[0].FetchOffset):]
		data = data[:max(size, min(len(data), int(fetch.MaxBytes), window*rate))]
		excess := overhead + len(data) - window*rate
		for at, size := range sent {
			if time.Since(at) < window*time.Second {
				excess += size
			}
		}
		if excess > 0 {
			millis := 1 + 1000*int64(excess)/int64(rate)
			mutedUntil = time.Now().Add(time.Duration(millis) * time.Millisecond)
			return &kmsg.FetchResponse{ThrottleMillis: int32(millis)}
		}
		sent[time.Now()] += len(data)
		return fetched(0, data)
	}}
}

func TestReadsWaitForAQuota(t *testing.T) {
	for name, read := range map[string]func(*testing.T, *leader, Consume) error{
		"one call": func(t *testing.T, l *leader, consume Consume) error {
			return l.open(t).Reader(0).CatchUp(t.Context(), consume)
		},
		"short calls": func(t *testing.T, l *leader, consume Consume) error {
			reader := l.open(t).Reader(0)
			for {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				err := reader.CatchUp(ctx, consume)
				cancel()
				if !errors.Is(err, ErrThrottled) || !errors.Is(err, context.DeadlineExceeded) {
					return err
				}
			}
		},
		"tail": func(t *testing.T, l *leader, consume Consume) (err error) {
			for next := int64(0); next < quotaBatches && err == nil; {
				p := l.tail(t, Part{From: next})
				if p.Err != nil {
					return p.Err
				}
				next, err = consume(p.Batches, next)
			}
			return err
		},
	} {
		const tooLow = quotaBatchBytes / 20
		for _, rate := range []int{256 << 10, 32 << 10, tooLow} {
			t.Run(fmt.Sprint(name, "/", rate), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var offsets []int64
					err := read(t, withQuota(t, rate), collect(&offsets))
					if rate == tooLow {
						if !errors.Is(err, ErrThrottled) {
							t.Errorf("got %v, although no batch can pass", err)
						}
					} else if err != nil || len(offsets) != quotaBatches {
						t.Errorf("got %v and %v, want each offset once", offsets, err)
					}
				})
			})
		}
	}
}
