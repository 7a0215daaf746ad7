//go:build kafka

package kafkatest

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/kcoord/kcoord/api/client"
)

// TestSendOffsets adds a live member's offsets to transactions through the gRPC API. They must be committed together
// with the transaction's records, even if kcoord is killed before the commit, and discarded if the transaction aborts.
// Offsets of a member that has left must be refused.
func TestSendOffsets(t *testing.T) {
	_, o, r := newSidecar(t)
	r.createTopic()
	r.produce(6)
	admin := kadm.NewClient(r.client())
	defer admin.Close()
	conn, err := grpc.NewClient(o.admin, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	w := &transformer{reader: r, txns: client.NewTransactions(conn), admin: admin}
	w.consumer = r.client(kgo.ConsumerGroup(group), kgo.ConsumeTopics("records"), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer w.consumer.Close()
	w.producer = r.client(kgo.TransactionalID("transformer"), kgo.DefaultProduceTopic("invoices"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer w.producer.Close()
	if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, "invoices"); err != nil {
		t.Fatal(err)
	}

	member := w.consume(6)
	w.begin("aborted", member, nil)
	w.end(kgo.TryAbort)
	w.committed(0)

	w.begin("committed", member, nil)
	w.committed(0)
	o.kcoord.Kill()
	o.kcoord = o.start(o.serve...)
	w.end(kgo.TryCommit)
	w.committed(6)

	r.produce(3)
	member = w.consume(3)
	if err := w.consumer.LeaveGroupContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	w.begin("without a member", member, kerr.UnknownMemberID)
	w.end(kgo.TryAbort)
	w.committed(6)

	if got := r.readCommitted("invoices", r.ended(admin, "invoices")); len(got) != 1 || got["committed"] != 1 {
		t.Errorf("committed records are %v", got)
	}
	o.kcoord.stop()
}

// transformer is a consume-transform-produce loop that runs step by step.
type transformer struct {
	*reader
	consumer, producer *kgo.Client
	txns               *client.Transactions
	admin              *kadm.Client
	offsets            map[string]map[int32]kgo.EpochOffset // consumed offsets
}

// consume consumes n records, and returns the consumer's member id and generation.
func (w *transformer) consume(n int) client.ConsumerGroupMetadata {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	for n > 0 {
		fetched := w.consumer.PollFetches(ctx)
		if err := fetched.Err0(); err != nil {
			w.t.Fatalf("%d records are missing: %v", n, err)
		}
		n -= fetched.NumRecords()
	}
	w.offsets = w.consumer.UncommittedOffsets()
	member, err := client.MetadataOf(w.consumer)
	if err != nil {
		w.t.Fatal(err)
	}
	return member
}

// begin starts a transaction, writes a record and sends the consumed offsets. It checks that sending them returns the
// error want.
func (w *transformer) begin(value string, by client.ConsumerGroupMetadata, want error) {
	w.t.Helper()
	err := w.producer.BeginTransaction()
	if err == nil {
		err = w.producer.ProduceSync(w.t.Context(), kgo.StringRecord(value)).FirstErr()
	}
	if err != nil {
		w.t.Fatal(err)
	}
	if err := w.txns.SendOffsets(w.t.Context(), w.producer, by, w.offsets); !errors.Is(err, want) {
		w.t.Fatalf("offsets of %q: %v, not %v", value, err, want)
	}
}

func (w *transformer) end(how kgo.TransactionEndTry) {
	w.t.Helper()
	if err := w.producer.EndTransaction(w.t.Context(), how); err != nil {
		w.t.Fatal(err)
	}
}

// committed waits until the sum of the group's committed offsets is the number want. Pending offsets do not count.
func (w *transformer) committed(want int64) {
	w.t.Helper()
	w.until(func(ctx context.Context) error {
		at, err := w.admin.FetchOffsets(ctx, group)
		sum := int64(0)
		at.Each(func(o kadm.OffsetResponse) { sum += max(o.At, 0) })
		if err == nil && sum != want {
			err = fmt.Errorf("%d offsets are committed, not %d", sum, want)
		}
		return err
	})
}
