//go:build kafka

package difftest

import (
	"flag"
	"fmt"
	"net"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

var pause = flag.String("pause", "", "shell command that pauses the broker behind kcoord, prints a line, and continues the broker a moment later")

// TestLateRecords ends transactions while their records are in flight to a paused broker. Whatever the broker receives
// first, the records must not open a transaction that never ends. Some clients wait for the response to the records,
// others disconnect.
func TestLateRecords(t *testing.T) {
	if *kcoord == "" || *pause == "" {
		t.Skip("needs -kcoord and -pause")
	}
	l := &lateRecords{t: t, at: &target{addr: *kcoord, ids: map[string][16]byte{}}, topic: fmt.Sprintf("late-%x", time.Now().UnixNano())}
	if err := l.at.createLog(l.topic); err != nil {
		t.Fatal(err)
	}
	defer l.at.deleteLog(l.topic)
	for i := range *count {
		id := fmt.Sprint(l.topic, i)
		p := l.begin(id)
		l.end(id, p, i%2 == 0)
		forEachOpen(l.ask(producersOf(l.topic), 0), func(_ int32, q producer) {
			if q.id == p.id {
				t.Errorf("the transaction of %s never ends", id)
			}
		})
	}
}

type lateRecords struct {
	t     *testing.T
	at    *target
	topic string
}

func (l *lateRecords) ask(req kmsg.Request, version int16) kmsg.Response {
	req.SetVersion(version)
	resp, err := askOnce(l.at.addr, req)
	if err != nil {
		l.t.Fatal(err)
	}
	return resp
}

// begin starts a transaction and adds partition 0 to it.
func (l *lateRecords) begin(id string) producer {
	init := kmsg.NewPtrInitProducerIDRequest()
	init.TransactionalID, init.TransactionTimeoutMillis = &id, 60_000
	var p *kmsg.InitProducerIDResponse
	await(l.t, "no producer id", func() bool {
		p = l.ask(init, 2).(*kmsg.InitProducerIDResponse)
		return p.ErrorCode == 0
	})
	add := kmsg.NewPtrAddPartitionsToTxnRequest()
	add.TransactionalID, add.ProducerID, add.ProducerEpoch = id, p.ProducerID, p.ProducerEpoch
	add.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: l.topic, Partitions: []int32{0}}}
	l.ask(add, 3)
	return producer{p.ProducerID, p.ProducerEpoch}
}

// end sends records and an EndTxn while the broker is paused. Then it waits until the transaction is complete.
func (l *lateRecords) end(id string, p producer, patient bool) {
	paused := exec.Command("bash", "-c", *pause)
	out, err := paused.StdoutPipe()
	if err != nil {
		l.t.Fatal(err)
	}
	if err := paused.Start(); err != nil {
		l.t.Fatal(err)
	}
	if _, err := out.Read(make([]byte, 1)); err != nil {
		l.t.Fatal(err)
	}
	nc, err := net.Dial("tcp", l.at.addr)
	if err != nil {
		l.t.Fatal(err)
	}
	r := kmsg.NewPtrProduceRequest()
	r.Version, r.TransactionID, r.Acks, r.TimeoutMillis = 9, &id, -1, 5000
	r.Topics = []kmsg.ProduceRequestTopic{{Topic: l.topic, Partitions: []kmsg.ProduceRequestTopicPartition{
		{Records: batch{producer: p, at: time.Now(), transactional: true, values: []string{"late"}}.encode()},
	}}}
	if _, err := nc.Write(encode(r, 1, nil)); err != nil {
		l.t.Fatal(err)
	}
	time.Sleep(20 * time.Millisecond) // time for kcoord to forward the records
	if !patient {
		nc.Close()
	}
	e := kmsg.NewPtrEndTxnRequest()
	e.TransactionalID, e.ProducerID, e.ProducerEpoch = id, p.id, p.epoch
	var ended sync.WaitGroup
	ended.Go(func() { l.ask(e, 3) })
	if err := paused.Wait(); err != nil {
		l.t.Fatal(err)
	}
	ended.Wait()
	d := kmsg.NewPtrDescribeTransactionsRequest()
	d.TransactionalIDs = []string{id}
	await(l.t, "the transaction does not complete", func() bool {
		return strings.HasPrefix(l.ask(d, 0).(*kmsg.DescribeTransactionsResponse).TransactionStates[0].State, "Complete")
	})
	nc.Close()
}
