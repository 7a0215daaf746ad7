package legacy

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

func TestProduceMergesResults(t *testing.T) {
	var l partitionLog
	l.add(freeBytes)
	good, _, _ := recordbatch.DownConvert(nil, l.batches[0], recordbatch.Down{MaxPlain: maxPlainBytes})
	bad := append(slices.Clone(good[:len(good)-1]), 1)
	req := &kmsg.ProduceRequest{Acks: 1, Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{
		{Partition: 0, Records: bad}, {Partition: 1, Records: bad}, {Partition: 2}, {Partition: 1, Records: good},
	}}}}
	var sent []int32
	broker := func(r kmsg.Request) kmsg.Response {
		for _, p := range r.(*kmsg.ProduceRequest).Topics[0].Partitions {
			sent = append(sent, p.Partition)
		}
		return &kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{{Topic: "t", Partitions: []kmsg.ProduceResponseTopicPartition{{Partition: 1, BaseOffset: 7}}}}}
	}
	resp, err := translate[*kmsg.ProduceResponse](t, req, 3, broker)
	if err != nil {
		t.Fatal(err)
	}
	var got []int64
	for _, p := range resp.Topics[0].Partitions {
		got = append(got, int64(p.ErrorCode), p.BaseOffset)
	}
	if !slices.Equal(got, []int64{2, -1, 0, 7, 0, -1}) {
		t.Errorf("codes and offsets: %v", got)
	}
	req.Acks = 0
	if resp, err := translate[*kmsg.ProduceResponse](t, req, 3, broker); resp != nil || !errors.Is(err, ErrRefused) {
		t.Errorf("acks=0: %v, %v", resp, err)
	}
	if !slices.Equal(sent, []int32{1, 1}) {
		t.Errorf("the broker got the partitions %v", sent)
	}
}

// TestListOffsets asks a log with the offsets 5 to 9, whose timestamps are 105 to 109.
func TestListOffsets(t *testing.T) {
	offsets := map[int64]int64{earliest: 5, latest: 10, anyTime: 5, 50: 5, 105: 5, 107: 7, 200: -1}
	want := map[int64][]int64{earliest: {5}, latest: {10, 5}, 50: nil, 105: {5}, 107: {7, 5}, 200: {10, 5}}
	checkOffsetLists(t, offsets, want)
}

func TestListOffsetsKeepsRecordsWithoutTimestamps(t *testing.T) {
	const future = 1 << 60
	checkOffsetLists(t, map[int64]int64{earliest: 5, latest: 10, anyTime: -1, 50: -1, future: -1}, map[int64][]int64{50: {5}, future: {10, 5}})
	checkOffsetLists(t, map[int64]int64{earliest: 5, latest: 10, anyTime: 7, 50: 7, 108: 8}, map[int64][]int64{50: {5}, 108: {8, 5}})
}

// checkOffsetLists checks the list for each timestamp in want. The broker answers from offsets.
func checkOffsetLists(t *testing.T, offsets map[int64]int64, want map[int64][]int64) {
	t.Helper()
	broker := func(r kmsg.Request) kmsg.Response {
		offset := offsets[r.(*kmsg.ListOffsetsRequest).Topics[0].Partitions[0].Timestamp]
		return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: offset, Timestamp: 100 + offset}}}}}
	}
	var asked []kmsg.ListOffsetsRequestTopicPartition
	for timestamp := range want {
		asked = append(asked, kmsg.ListOffsetsRequestTopicPartition{Timestamp: timestamp, MaxNumOffsets: 9})
	}
	resp, err := translate[*kmsg.ListOffsetsResponse](t, &kmsg.ListOffsetsRequest{Topics: []kmsg.ListOffsetsRequestTopic{{Partitions: asked}}}, 1, broker)
	if err != nil {
		t.Fatal(err)
	}
	for i, p := range asked {
		if got := resp.Topics[0].Partitions[i].OldStyleOffsets; !slices.Equal(got, want[p.Timestamp]) {
			t.Errorf("at %d: %v", p.Timestamp, got)
		}
	}
}

func TestMemoryIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		total := NewTranslator().memory
		first, second, third := reservation{total: total}, reservation{total: total}, reservation{total: total}
		if !first.tryResize(totalBytes/2) || !second.tryResize(totalBytes/2) || !third.tryResize(freeBytes) {
			t.Fatal("available memory was refused")
		}
		for _, r := range []*reservation{&second, &third} {
			if err := r.resize(t.Context(), totalBytes); !errors.Is(err, wire.ErrMemory) {
				t.Errorf("beyond the limit: %v", err)
			}
		}
		done := make(chan error)
		go func() { done <- third.resize(t.Context(), totalBytes/2) }()
		synctest.Wait()
		first.tryResize(0)
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
