//go:build kafka && full

package difftest

import (
	"cmp"
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

var pauses = flag.Int("pauses", 20, "number of times that TestLateRecords pauses the broker")

// TestLateRecords ends transactions while their records are in flight to a paused broker. Whatever the broker receives
// first, the records must not open a transaction that never ends. Some clients wait for the response to the records,
// others disconnect.
func TestLateRecords(t *testing.T) {
	if *pauses < 1 {
		t.Fatal("-pauses must be at least 1")
	}
	l := lateRecords{t, sharedKcoord(), fmt.Sprintf("late-%x", time.Now().UnixNano())}
	at := &target{addr: l.addr, ids: map[string][16]byte{}}
	rig.Check(t, at.createLog(l.topic))
	defer at.deleteLog(l.topic)
	for i := range *pauses {
		id := fmt.Sprint(l.topic, "-", i)
		p := l.begin(id)
		l.end(id, p, i%2 == 0)
		resp, err := rig.Ask[*kmsg.DescribeProducersResponse](l.addr, producersOf(l.topic))
		rig.Check(t, err)
		forEachOpen(resp, func(_ int32, open producer) {
			if open.id == p.id {
				t.Errorf("the transaction of %s never ends", id)
			}
		})
	}
}

type lateRecords struct {
	t *testing.T
	sidecar
	topic string
}

// begin starts a transaction and adds partition 0 to it.
func (l lateRecords) begin(id string) (p producer) {
	rig.Retry(l.t, "a producer id", func() error {
		resp, err := rig.Ask[*kmsg.InitProducerIDResponse](l.addr, &kmsg.InitProducerIDRequest{
			Version: 2, TransactionalID: &id, TransactionTimeoutMillis: 600_000,
		})
		p = producer{resp.ProducerID, resp.ProducerEpoch}
		return cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
	})
	rig.Retry(l.t, "the partition in the transaction", func() error {
		resp, err := rig.Ask[*kmsg.AddPartitionsToTxnResponse](l.addr, &kmsg.AddPartitionsToTxnRequest{
			Version: 3, TransactionalID: id, ProducerID: p.id, ProducerEpoch: p.epoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: l.topic, Partitions: []int32{0}}},
		})
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
	return p
}

// end sends records and an EndTxn while the broker is paused. Then it waits until the transaction is complete. The
// sleeps only make the race likely: the outcome must be right in every order.
func (l lateRecords) end(id string, p producer, staysConnected bool) {
	resume := rig.Pause(l.t, l.broker)
	defer resume() // after a failure, too
	writer, err := rawclient.Dial(string(l.addr))
	rig.Check(l.t, err)
	defer writer.Close()
	records := batch{producer: p, at: time.Now(), transactional: true, values: []string{"late"}}.encode()
	rig.Check(l.t, writer.Send(&kmsg.ProduceRequest{
		Version: 9, TransactionID: &id, Acks: -1, TimeoutMillis: 5000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: l.topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}}}},
	}))
	time.Sleep(20 * time.Millisecond) // time for kcoord to forward the records
	if !staysConnected {
		writer.Close()
	}
	ended := make(chan error, 1)
	go func() {
		resp, err := rig.Ask[*kmsg.EndTxnResponse](l.addr, &kmsg.EndTxnRequest{Version: 3, TransactionalID: id, ProducerID: p.id, ProducerEpoch: p.epoch})
		ended <- cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
	}()
	time.Sleep(300 * time.Millisecond) // time for kcoord to send a marker too early
	resume()
	rig.Check(l.t, <-ended)
	rig.Await(l.t, "the end of the transaction", func() bool {
		resp, err := rig.Ask[*kmsg.DescribeTransactionsResponse](l.addr, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}})
		rig.Check(l.t, err)
		return strings.HasPrefix(resp.TransactionStates[0].State, "Complete")
	})
}
