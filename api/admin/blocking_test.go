package admin

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestBlockingTransaction checks which groups an open transaction blocks. If kcoord knows the transaction, the
// description of the group must contain its transactional id.
func TestBlockingTransaction(t *testing.T) {
	w := newHarness(t)
	w.commit("waits", 1, 10)
	w.commit("reads", 1, 3)
	w.commit("other", 0, 10)
	describe := func(group string) string {
		return w.call("Groups/DescribeGroups", `{"groups":["`+group+`"],"offsets":true}`)
	}
	if got := describe("waits"); strings.Contains(got, "blocking") {
		t.Errorf("without a transaction: %s", got)
	}
	foreign := w.writeForeign("orders", 1)
	if got := describe("waits"); !strings.Contains(got, `"blocking":[{"producer_id":`) || !strings.Contains(got, `"partitions":[{"topic":"orders","partitions":[1]}]`) {
		t.Errorf("a transaction that kcoord does not know: %s", got)
	}
	w.write("ours", w.initTxnAs("ours", &foreign.ID), 1)
	if got := describe("waits"); !strings.Contains(got, `"blocking":[{"transactional_id":"ours"`) || !strings.Contains(got, `"client_id":"`+payer.ID+`"`) || !strings.Contains(got, `"started_ms":`) {
		t.Errorf("a transaction that kcoord knows: %s", got)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(w.cluster.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: 1}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	w.commit("uncommitted", 1, 11) // it has read the transaction's record, and lags by the next one
	for _, group := range []string{"reads", "other", "uncommitted"} {
		if got := describe(group); strings.Contains(got, "blocking") {
			t.Errorf("%s does not wait for the transaction: %s", group, got)
		}
	}

	// The description must not look complete if a broker could not be asked for its transactions.
	w.cluster.ControlKey(int16(kmsg.DescribeProducers), func(req kmsg.Request) (kmsg.Response, error, bool) {
		w.cluster.KeepControl()
		resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
		for _, asked := range req.(*kmsg.DescribeProducersRequest).Topics {
			topic := kmsg.DescribeProducersResponseTopic{Topic: asked.Topic}
			for _, p := range asked.Partitions {
				topic.Partitions = append(topic.Partitions, kmsg.DescribeProducersResponseTopicPartition{Partition: p, ErrorCode: kerr.TopicAuthorizationFailed.Code})
			}
			resp.Topics = append(resp.Topics, topic)
		}
		return resp, nil, true
	})
	if got := describe("waits"); !strings.Contains(got, `"blocking_unknown":`) {
		t.Errorf("without the transactions of a broker: %s", got)
	}
}
