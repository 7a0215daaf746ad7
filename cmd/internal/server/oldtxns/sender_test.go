package oldtxns

import (
	"context"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/storage/recordbatch"
	"github.com/kcoord/kcoord/txnlog"
)

// oldBroker lacks the two APIs, and serves its log as __transaction_state.
type oldBroker struct {
	*clustertest.Broker
	t       *testing.T
	wrapped cluster.Sender
}

func newOldBroker(t *testing.T) *oldBroker {
	b := &oldBroker{Broker: clustertest.New(), t: t}
	b.Topics[entity.Topic(entity.Txn)] = clustertest.Topic{Partitions: 1}
	b.wrapped = Wrap(b)
	return b
}

func (b *oldBroker) Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	if key := kmsg.Key(req.Key()); key == kmsg.DescribeTransactions || key == kmsg.ListTransactions {
		return nil, cluster.ErrUnsupported
	}
	return b.Broker.Send(ctx, node, req)
}

// write appends a record, or a tombstone for state.Dead.
func (b *oldBroker) write(id string, producer int64, status state.Status) {
	r, v := recordbatch.Record{Headers: []byte{0}}, txnlog.NewTransactionLogValue()
	v.ProducerID, v.TransactionStatus = producer, int8(status)
	r.Key, _ = (&txnlog.TransactionLogKey{TransactionalID: id}).AppendTo(nil)
	if status != state.Dead {
		r.Value, _ = v.AppendTo(nil, 0)
	}
	log := &b.Logs[0]
	r.Offset = log.End()
	batch := recordbatch.Encode(nil, recordbatch.Header{BaseOffset: r.Offset, Count: 1}, []recordbatch.Record{r})
	log.Batches = append(log.Batches, clustertest.Batch{Next: r.Offset + 1, Bytes: batch})
}

// expect checks the state or the error code of the id x.
func (b *oldBroker) expect(node int32, want string) {
	b.t.Helper()
	got := "no answer"
	resp, err := (&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"x"}}).RequestWith(b.t.Context(), cluster.Broker(b.wrapped, node))
	if err == nil {
		got = resp.TransactionStates[0].State
		if code := resp.TransactionStates[0].ErrorCode; code != 0 {
			got = kerr.TypedErrorForCode(code).Message
		}
	}
	if got != want {
		b.t.Errorf("got %s (%v), want %s", got, err, want)
	}
}

func TestDescribeFollowsTheLog(t *testing.T) {
	const node = clustertest.NodeID
	b := newOldBroker(t)
	b.expect(node, "TRANSACTIONAL_ID_NOT_FOUND")
	b.write("x", 7, state.Empty)
	b.write("x", 7, state.Ongoing)
	b.expect(node, "Ongoing")
	b.expect(node+1, "NOT_COORDINATOR")
	b.write("x", 7, state.Dead)
	b.expect(node, "TRANSACTIONAL_ID_NOT_FOUND")
	if b.SentBatches != 3 {
		t.Errorf("%d batches were read, want each of the 3 once", b.SentBatches)
	}

	b.Logs[0].Batches = b.Logs[0].Batches[:1]
	b.expect(node, "no answer")
	b.expect(node, "Empty")

	b.write("x", 7, 99)
	b.expect(node, "no answer")

	clear(b.Topics) // as after a restart with ZooKeeper
	b.expect(node, "NOT_COORDINATOR")
}

func TestListFilters(t *testing.T) {
	b := newOldBroker(t)
	b.write("x", 7, state.Ongoing)
	b.write("y", 8, state.Empty)
	for req, want := range map[*kmsg.ListTransactionsRequest][]string{
		{}:                                  {"x", "y"},
		{StateFilters: []string{"Ongoing"}}: {"x"},
		{ProducerIDFilters: []int64{8}}:     {"y"},
		{DurationFilterMillis: 1 << 60}:     nil,
	} {
		resp, err := b.wrapped.Send(t.Context(), clustertest.NodeID, req)
		if got := slices.Sorted(slices.Values(cluster.ListedIDs(resp))); err != nil || !slices.Equal(got, want) {
			t.Errorf("%+v lists %v (%v), want %v", req, got, err, want)
		}
	}
}
