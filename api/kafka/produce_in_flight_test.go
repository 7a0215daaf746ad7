package kafka

import (
	"net"
	"runtime"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// inFlightCounter records when the transaction's shard begins to count a Produce as in flight, and when the Produce
// ends.
type inFlightCounter struct {
	Transactions
	begun chan struct{}
	ended chan txn.EndWrite
}

func (w *inFlightCounter) Txn(req txn.Request, reply func(txn.Response, error)) {
	w.Transactions.Txn(req, func(resp txn.Response, err error) {
		if v, is := resp.(txn.WriteVerdict); is && v.Counted {
			w.begun <- struct{}{}
		}
		if end, is := req.(txn.EndWrite); is {
			w.ended <- end
		}
		reply(resp, err)
	})
}

// newCountingServer returns a server with a real coordinator and a counter. The producer's transaction has partition 0
// of topic t.
func newCountingServer(t *testing.T) (s *testServer, w *inFlightCounter, c *client, p *kmsg.InitProducerIDResponse) {
	t.Helper()
	return newCountingServerWith(t, nil)
}

// newCountingServerWith lets another coordinator serve the groups, unless it is nil. A test must not replace it later, because
// the connections read it.
func newCountingServerWith(t *testing.T, groups Coordinator) (s *testServer, w *inFlightCounter, c *client, p *kmsg.InitProducerIDResponse) {
	t.Helper()
	s = newNodeServer(t, asKafka)
	if groups == nil {
		groups = s.srv.o.Node
	}
	w = &inFlightCounter{s.srv.o.Node, make(chan struct{}, 9), make(chan txn.EndWrite, 9)}
	s.srv.singleRole.Node, s.srv.produce.Transactions = testNode{groups, w}, w
	s.topic("t")
	c = s.client()
	p = begin(c, "x")
	addPartition(c, p)
	return s, w, c, p
}

func addPartition(c *client, p *kmsg.InitProducerIDResponse) {
	c.t.Helper()
	if code := tryAddPartition(c, p); code != 0 {
		c.t.Fatalf("AddPartitionsToTxn: %d", code)
	}
}

func tryAddPartition(c *client, p *kmsg.InitProducerIDResponse) int16 {
	c.t.Helper()
	req := addOf(p, "x", kmsg.AddPartitionsToTxnRequestTopic{Topic: "t", Partitions: []int32{0}})
	return do[*kmsg.AddPartitionsToTxnResponse](c, 3, req).Topics[0].Partitions[0].ErrorCode
}

func (w *inFlightCounter) expect(t *testing.T, lost bool) {
	t.Helper()
	if end := <-w.ended; end.Unanswered != lost {
		t.Errorf("lost: %t, want %t", end.Unanswered, lost)
	}
}

// TestProduceEndIsReported checks that the transaction's shard learns how each Produce before version 12 has ended.
func TestProduceEndIsReported(t *testing.T) {
	groups := newRecordingCoordinator(parkAll)
	s, w, c, p := newCountingServerWith(t, groups)
	b := s.fakeBroker(t)
	x, none := "x", [16]byte{}
	for _, topics := range [][]kmsg.ProduceRequestTopic{
		{to("t", none, 0)},    // this request is forwarded unchanged
		{to("t", none, 0, 1)}, // this one is forwarded without partition 1, which the transaction does not have
	} {
		do[*kmsg.ProduceResponse](c, 11, produce(&x, records(p, true), topics...))
		<-w.begun
		w.expect(t, false)
	}
	do[*kmsg.ProduceResponse](c, 11, produce(&x, records(p, true), to("t", none, 1))) // this request is not forwarded
	do[*kmsg.ProduceResponse](c, 12, produce(&x, records(p, true), to("t", none, 0))) // this one is not counted
	silent := produce(&x, records(p, true), to("t", none, 0))
	silent.Acks = 0
	c.send(11, silent)
	<-w.begun
	w.expect(t, true) // the record may have been written or not

	b.stopAnswering()
	c = s.client()
	before := c.send(4, heartbeatOf("g"))
	slow := <-groups.parked // this parked request keeps the connection open
	c.send(11, produce(&x, records(p, true), to("t", none, 0)))
	<-w.begun
	<-b.came
	select {
	case <-w.ended:
		t.Error("ended before the broker has answered")
	default:
	}
	b.hangUp()
	w.expect(t, true)
	slow.reply(kmsg.NewPtrHeartbeatResponse(), nil)
	recv[*kmsg.HeartbeatResponse](c, before, heartbeatOf("g"))
	c.closed()
}

// TestProduceEndAfterClientReset checks that kcoord still waits for the broker's response after the client has reset
// its connection.
func TestProduceEndAfterClientReset(t *testing.T) {
	groups := newRecordingCoordinator(parkAll)
	s, w, _, p := newCountingServerWith(t, groups)
	b := s.fakeBroker(t)
	b.stopAnswering()
	x := "x"
	c := s.client()
	remote := c.nc.LocalAddr().String()
	c.send(4, heartbeatOf("g"))
	slow := <-groups.parked
	c.send(11, produce(&x, records(p, true), to("t", [16]byte{}, 0)))
	<-w.begun
	<-b.came
	if err := c.nc.(*net.TCPConn).SetLinger(0); err != nil {
		t.Fatal(err)
	}
	c.nc.Close()
	here := slices.DeleteFunc(s.srv.connections(), func(c *directConn) bool { return c.remote != remote })
	moved := here[0].activity.Load()
	slow.reply(kmsg.NewPtrHeartbeatResponse(), nil)
	for here[0].activity.Load() == moved { // until writing the response has failed
		runtime.Gosched()
	}
	if err := here[0].endError(); err != nil {
		t.Errorf("ended before the broker has answered: %v", err)
	}
	b.hangUp()
	w.expect(t, true)
}

// TestAbortWithLostRecord breaks the connection of a record, and aborts its transaction. Only a record that arrives
// afterwards ends the epoch.
func TestAbortWithLostRecord(t *testing.T) {
	for version := range int16(5) {
		for _, arrives := range []bool{false, true} {
			s, w, c, p := newCountingServer(t)
			b := s.fakeBroker(t)
			b.stopAnswering()
			header := recordbatch.Header{LeaderEpoch: -1, Attributes: recordbatch.Transactional, ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch}
			lost := produce(new("x"), recordbatch.Encode(nil, header, make([]recordbatch.Record, 1)), to("t", [16]byte{}, 0))
			s.client().send(11, lost)
			<-b.came
			s.dialBroker.Store(nil) // the markers go to the embedded broker
			b.hangUp()
			w.expect(t, true)

			end := &kmsg.EndTxnRequest{TransactionalID: "x", ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch}
			if code := do[*kmsg.EndTxnResponse](c, version, end).ErrorCode; code != 0 {
				t.Fatalf("EndTxn %d: %d", version, code)
			}
			for describe(c, "x").State != "CompleteAbort" {
				runtime.Gosched()
			}
			if !arrives {
				addPartition(c, p)
				continue
			}
			direct, err := s.broker.Dial(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { direct.Close() })
			// The embedded broker would verify a Produce before version 12.
			if code := do[*kmsg.ProduceResponse](&client{t: t, nc: direct}, 12, lost).Topics[0].Partitions[0].ErrorCode; code != 0 {
				t.Fatalf("the late record: %d", code)
			}
			if code := tryAddPartition(c, p); code != kerr.UnknownProducerID.Code {
				t.Errorf("AddPartitionsToTxn after EndTxn %d: %d", version, code)
			}
			again := kmsg.NewPtrInitProducerIDRequest()
			again.TransactionalID, again.TransactionTimeoutMillis, again.ProducerID, again.ProducerEpoch = new("x"), 60_000, p.ProducerID, p.ProducerEpoch
			next := do[*kmsg.InitProducerIDResponse](c, 4, again)
			if next.ErrorCode != 0 || next.ProducerID != p.ProducerID || next.ProducerEpoch != p.ProducerEpoch+1 {
				t.Errorf("InitProducerId after EndTxn %d: %+v", version, next)
			}
			addPartition(c, next)
		}
	}
}
