//go:build kafka

package kafkatest

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kcoord/kcoord/internal/freeport"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// TestHangingTransactions tests `kcoord txns find-hanging`. It must find the transactions that are open in Kafka's
// partitions but unknown to kcoord. The commands that it prints must end these transactions, so that the last stable
// offset advances. The test creates two hanging transactions. The first one is opened by a late batch that belongs to
// no transaction: a broker without partition verification accepts it. The second one belongs to the broker's own
// coordinator. A third transaction is open in kcoord and must not be reported.
func TestHangingTransactions(t *testing.T) {
	b, o, r := newSidecar(t)
	admin := kadm.NewClient(r.client())
	defer admin.Close()
	r.createTopic()
	r.produce(6) // two in each partition

	late := b.lateRecord(0)
	foreign, foreignEpoch := openTxn(t, "foreign", 1, b.directOptions()...)
	openTxn(t, "alive", 2, kgo.SeedBrokers(r.at))
	r.stable(admin, map[int32]int64{0: 2, 1: 2, 2: 2})

	out := o.run(0, "txns", "find-hanging")
	o.expect(out, fmt.Sprintf(`(?m)^records +0 +2 +%d/0 +2\S+ +-$`, late))
	o.expect(out, fmt.Sprintf(`(?m)^records +1 +2 +%d/%d +2\S+ +-$`, foreign, foreignEpoch))
	commands := regexp.MustCompile(`(?m)^kcoord (txns abort .*)$`).FindAllStringSubmatch(out, -1)
	if len(commands) != 2 {
		t.Fatalf("there are %d commands in\n%s", len(commands), out)
	}

	// Without --yes the command only prints a plan.
	plan := strings.Fields(strings.TrimSuffix(commands[0][1], " --yes"))
	o.expect(o.run(0, plan...), `Nothing was changed. To abort the transaction, add --yes.`)
	r.stable(admin, map[int32]int64{0: 2, 1: 2, 2: 2})
	for _, c := range commands {
		o.expect(o.run(0, strings.Fields(c[1])...), `(?m)^Aborted\.$`)
	}
	r.stable(admin, map[int32]int64{0: 4, 1: 4, 2: 2}) // one more record and its marker
	o.expect(o.run(0, "txns", "find-hanging"), `^no hanging transactions\s*$`)
	o.expect(o.run(2, strings.Fields(commands[0][1])...), fmt.Sprintf("records-0: producer %d/0 has no hanging transaction there", late))
	o.expect(o.run(0, "txns", "list"), `(?m)^alive +Ongoing`)

	o.expect(o.run(0, "txns", "abort", "alive", "--yes"), `(?m)^Aborted\.$`)
	r.stable(admin, map[int32]int64{0: 4, 1: 4, 2: 4})
	if got := r.readCommitted("records", map[int32]int64{0: 4, 1: 4, 2: 4}); len(got) != 6 {
		t.Errorf("committed records are %v", got)
	}
	o.kcoord.stop()
}

// newSidecar starts a Kafka broker with a kcoord in front of it. The returned operator runs its commands against this
// kcoord.
func newSidecar(t *testing.T) (*broker, *operator, *reader) {
	t.Helper()
	b := newBroker(t)
	o := &operator{t: t, dir: t.TempDir()}
	o.build()
	front := freeport.Address()
	o.admin = freeport.Address()
	o.env = append(os.Environ(), "KCOORD_ADMIN="+o.admin)
	b.start(front, "transaction.partition.verification.enable=false")
	o.serve = []string{"serve", "--listen", front, "--upstream", b.at, "--data", filepath.Join(o.dir, "data"), "--properties", b.properties, "--admin", o.admin}
	o.kcoord = o.start(o.serve...)
	return b, o, &reader{t: t, at: front}
}

// directOptions returns options for clients that connect to the broker itself, whatever address it advertises. These
// clients add partitions to transactions themselves. Otherwise the broker would do so, and would ask the coordinator at
// the advertised address.
func (b *broker) directOptions() []kgo.Opt {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.Produce), 11)
	versions.SetMaxKeyVersion(int16(kmsg.EndTxn), 4)
	return []kgo.Opt{
		kgo.SeedBrokers(b.at), kgo.MaxVersions(versions),
		kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, network, b.at)
		}),
	}
}

// openTxn writes a record in a transaction and leaves the transaction open.
func openTxn(t *testing.T, id string, partition int32, opts ...kgo.Opt) (producer int64, epoch int16) {
	t.Helper()
	c, err := kgo.NewClient(append(opts, kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err == nil {
		t.Cleanup(c.Close)
		err = c.BeginTransaction()
	}
	if err == nil {
		err = c.ProduceSync(t.Context(), &kgo.Record{Topic: "records", Partition: partition, Value: []byte(id)}).FirstErr()
	}
	if err == nil {
		producer, epoch, err = c.ProducerID(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	return producer, epoch
}

// lateRecord writes a transactional record that belongs to no transaction.
func (b *broker) lateRecord(partition int32) (producer int64) {
	b.t.Helper()
	c, err := kgo.NewClient(b.directOptions()...)
	if err != nil {
		b.t.Fatal(err)
	}
	defer c.Close()
	fresh, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(b.t.Context(), c)
	if err == nil {
		err = kerr.ErrorForCode(fresh.ErrorCode)
	}
	if err != nil {
		b.t.Fatal(err)
	}
	id := "late"
	req := kmsg.NewPtrProduceRequest()
	req.TransactionID, req.Acks, req.TimeoutMillis = &id, -1, 10_000
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "records", Partitions: []kmsg.ProduceRequestTopicPartition{{
		Partition: partition, Records: transactional(fresh.ProducerID, 0, 0, ""),
	}}}}
	resp, err := c.Broker(1).Request(b.t.Context(), req)
	if err == nil {
		err = kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
	}
	if err != nil {
		b.t.Fatal(err)
	}
	return fresh.ProducerID
}

// transactional returns a transactional batch of one record.
func transactional(producer int64, epoch int16, sequence int32, value string) []byte {
	now := time.Now().UnixMilli()
	return recordbatch.Encode(nil, recordbatch.Header{
		Attributes: recordbatch.Transactional, BaseTimestamp: now, MaxTimestamp: now, ProducerID: producer, ProducerEpoch: epoch, BaseSequence: sequence,
	}, []recordbatch.Record{{Timestamp: now, Value: []byte(value)}})
}

// stable waits until the last stable offsets of the topic "records" have the given values.
func (r *reader) stable(admin *kadm.Client, want map[int32]int64) {
	r.t.Helper()
	r.until(func(ctx context.Context) error {
		listed, err := admin.ListCommittedOffsets(ctx, "records")
		if err == nil {
			err = listed.Error()
		}
		for p, at := range want {
			if o, _ := listed.Lookup("records", p); err == nil && o.Offset != at {
				err = fmt.Errorf("partition %d is stable to %d, not %d", p, o.Offset, at)
			}
		}
		return err
	})
}
