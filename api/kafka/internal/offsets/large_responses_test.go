package offsets

import (
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/wire"
)

// TestLargestResponses builds responses with as many topics as a request can have. If this took quadratic time, the
// test would run for hours.
func TestLargestResponses(t *testing.T) {
	s := newServer(t)
	id := func(i int) (id [16]byte) {
		binary.BigEndian.PutUint64(id[8:], uint64(i+1))
		return id
	}
	t.Run("OffsetFetch", func(t *testing.T) {
		k := newCall(s, fetchAPI, 10)
		asked, answer := kmsg.NewOffsetFetchRequestGroup(), kmsg.NewOffsetFetchResponseGroup()
		for i := range wire.MaxArrayLen {
			name := fmt.Sprint("topic-", i)
			asked.Topics = append(asked.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: name, TopicID: id(i)})
			answer.Topics = append(answer.Topics, kmsg.OffsetFetchResponseGroupTopic{Topic: name, TopicID: id(i)})
		}
		k.fetch.groups = []kmsg.OffsetFetchRequestGroup{asked}
		if resp := offsetFetchResponse(k.Call, &answer, nil).(*kmsg.OffsetFetchResponse); len(resp.Groups[0].Topics) != wire.MaxArrayLen {
			t.Errorf("%d topics", len(resp.Groups[0].Topics))
		}
	})
}

// BenchmarkUnknownTopics builds the response to a commit of ten thousand unknown topics.
func BenchmarkUnknownTopics(b *testing.B) {
	s := newServer(b)
	k := newCall(s, commitAPI, 9)
	for i := range 10_000 {
		k.commit.failures = append(k.commit.failures, failure{topic: fmt.Sprint("topic-", i), code: kerr.UnknownTopicOrPartition.Code})
	}
	b.ReportAllocs()
	for b.Loop() {
		if resp := offsetCommitResponse(k.Call, kmsg.NewPtrOffsetCommitResponse(), nil).(*kmsg.OffsetCommitResponse); len(resp.Topics) != 10_000 {
			b.Fatal(len(resp.Topics))
		}
	}
}
