package kafka

import (
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/wire"
)

// TestLargestResponses builds responses with as many topics as a request can have. If this took quadratic time, the
// test would run for hours.
func TestLargestResponses(t *testing.T) {
	s := newTestServer(t, replyOK)
	id := func(i int) (id [16]byte) {
		binary.BigEndian.PutUint64(id[8:], uint64(i+1))
		return id
	}
	t.Run("OffsetFetch", func(t *testing.T) {
		k := &call{c: &conn{srv: s.srv}, api: s.srv.table[9], version: 10}
		asked, answer := kmsg.NewOffsetFetchRequestGroup(), kmsg.NewOffsetFetchResponseGroup()
		for i := range wire.MaxArrayLen {
			name := fmt.Sprint("topic-", i)
			asked.Topics = append(asked.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: name, TopicID: id(i)})
			answer.Topics = append(answer.Topics, kmsg.OffsetFetchResponseGroupTopic{Topic: name, TopicID: id(i)})
		}
		k.fetch.groups, k.fetch.idErrors = []kmsg.OffsetFetchRequestGroup{asked}, make([]int16, 1)
		if resp := offsetFetchResponse(k, &answer, nil).(*kmsg.OffsetFetchResponse); len(resp.Groups[0].Topics) != wire.MaxArrayLen {
			t.Errorf("%d topics", len(resp.Groups[0].Topics))
		}
	})
}
