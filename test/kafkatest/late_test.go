//go:build kafka

package kafkatest

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kcoord/kcoord/internal/freeport"
	"github.com/kcoord/kcoord/test/lateproxy"
)

// TestLateRequestsToTheBroker breaks connections between kcoord and the broker while a request is in flight. The
// request arrives during the producer's next transaction, and must not change it.
func TestLateRequestsToTheBroker(t *testing.T) {
	b := newBroker(t)
	o := &operator{t: t, dir: t.TempDir(), env: os.Environ()}
	o.build()
	front := freeport.Address()
	b.start(front, "transaction.partition.verification.enable=false")
	toBroker := lateproxy.Start(t, b.at)
	serve := func() *process {
		return o.start("serve", "--listen", front, "--upstream", toBroker.Addr(), "--data", filepath.Join(o.dir, "data"), "--properties", b.properties)
	}
	kcoord := serve()
	r := &reader{t: t, at: front}
	admin := kadm.NewClient(r.client())
	defer admin.Close()
	// The function committed returns the committed records of a topic's only partition.
	committed := func(topic string) (values []string) {
		for v := range r.readCommitted(topic, r.ended(admin, topic)) {
			values = append(values, v)
		}
		slices.Sort(values)
		return values
	}
	newTopic := func(t *testing.T) string {
		t.Helper()
		name := filepath.Base(t.Name())
		if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, name); err != nil {
			t.Fatal(err)
		}
		return name
	}

	for name, version := range map[string]kgo.Opt{"marker-v1": kgo.MaxVersions(kversion.V3_7_0()), "marker-v2": kgo.MaxVersions(kversion.Stable())} {
		t.Run(name, func(t *testing.T) {
			topic := newTopic(t)
			c := r.client(version, kgo.TransactionalID(topic), kgo.DefaultProduceTopic(topic))
			defer c.Close()
			// The function transaction writes a record in a transaction, calls the function f, and then ends the
			// transaction.
			transaction := func(value string, f func(), how kgo.TransactionEndTry) {
				t.Helper()
				err := c.BeginTransaction()
				if err == nil {
					err = c.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr()
				}
				if f(); err == nil {
					err = c.EndTransaction(t.Context(), how)
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			var marker *lateproxy.Request
			transaction("one", func() { marker = toBroker.Hold(int16(kmsg.WriteTxnMarkers)) }, kgo.TryCommit)
			transaction("two", func() { marker.Arrive() }, kgo.TryAbort)
			if got := committed(topic); !slices.Equal(got, []string{"one"}) {
				t.Errorf("committed: %q", got)
			}
		})
	}

	for name, restart := range map[string]bool{"record": false, "record-restart": true} {
		t.Run(name, func(t *testing.T) {
			topic := newTopic(t)
			p := newV1Producer(t, r, topic)
			if err := p.write("one"); err != nil {
				t.Fatal(err)
			}
			record := toBroker.Hold(int16(kmsg.Produce))
			lost := make(chan error, 1)
			go func() { lost <- p.write("two") }()
			record.Held()
			if restart {
				kcoord.Kill()
				kcoord = serve()
			}
			if err := <-lost; err == nil {
				t.Fatal("the record is acknowledged")
			}
			p.end(false)
			record.Arrive()
			if code := p.add(); code != kerr.InvalidProducerIDMapping.Code {
				t.Errorf("AddPartitionsToTxn in the old epoch: %v", kerr.ErrorForCode(code))
			}
			p.initialise()
			if code := p.add(); code != 0 {
				t.Errorf("AddPartitionsToTxn in the next epoch: %v", kerr.ErrorForCode(code))
			}
			if err := p.write("three"); err != nil {
				t.Error(err)
			}
			p.end(true)
			if got := committed(topic); !slices.Equal(got, []string{"three"}) {
				t.Errorf("committed: %q", got)
			}
		})
	}
	kcoord.stop()
}

// v1Producer is a producer of transaction version 1 that sends each record once. It writes to a topic's only partition.
type v1Producer struct {
	t        *testing.T
	c        *kgo.Client
	id       string // transactional id, and also the name of the topic
	producer int64
	epoch    int16
	sequence int32
}

func newV1Producer(t *testing.T, r *reader, id string) *v1Producer {
	t.Helper()
	p := &v1Producer{t: t, c: r.client(kgo.MaxVersions(kversion.V3_4_0())), id: id, producer: -1, epoch: -1}
	t.Cleanup(p.c.Close)
	p.initialise()
	if code := p.add(); code != 0 {
		t.Fatal(kerr.ErrorForCode(code))
	}
	return p
}

// ask repeats a request until it is answered and the previous transaction is complete.
func ask[T kmsg.Response](p *v1Producer, req kmsg.Request, code func(T) int16) (resp T) {
	p.t.Helper()
	(&reader{t: p.t}).until(func(ctx context.Context) error {
		r, err := p.c.Broker(1).Request(ctx, req)
		if err != nil {
			return err
		}
		resp = r.(T)
		if c := code(resp); c == kerr.ConcurrentTransactions.Code || c == kerr.CoordinatorLoadInProgress.Code {
			return kerr.ErrorForCode(c)
		}
		return nil
	})
	return resp
}

func (p *v1Producer) initialise() {
	p.t.Helper()
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis, req.ProducerID, req.ProducerEpoch = &p.id, 60_000, p.producer, p.epoch
	resp := ask(p, req, func(r *kmsg.InitProducerIDResponse) int16 { return r.ErrorCode })
	if resp.ErrorCode != 0 {
		p.t.Fatal(kerr.ErrorForCode(resp.ErrorCode))
	}
	p.producer, p.epoch, p.sequence = resp.ProducerID, resp.ProducerEpoch, 0
}

// add adds the partition to the transaction.
func (p *v1Producer) add() (code int16) {
	p.t.Helper()
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = p.id, p.producer, p.epoch
	req.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: p.id, Partitions: []int32{0}}}
	codeOf := func(r *kmsg.AddPartitionsToTxnResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode }
	return codeOf(ask(p, req, codeOf))
}

func (p *v1Producer) end(commit bool) {
	p.t.Helper()
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = p.id, p.producer, p.epoch, commit
	if code := ask(p, req, func(r *kmsg.EndTxnResponse) int16 { return r.ErrorCode }).ErrorCode; code != 0 {
		p.t.Fatal(kerr.ErrorForCode(code))
	}
}

func (p *v1Producer) write(value string) error {
	req := kmsg.NewPtrProduceRequest()
	req.TransactionID, req.Acks, req.TimeoutMillis = &p.id, -1, 10_000
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: p.id, Partitions: []kmsg.ProduceRequestTopicPartition{{
		Records: transactional(p.producer, p.epoch, p.sequence, value),
	}}}}
	p.sequence++
	resp, err := p.c.Broker(1).Request(p.t.Context(), req)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
}
