//go:build kafka

package kafkatest

import (
	"cmp"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kcoord/kcoord/storage/recordbatch"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// noTimeout keeps a transaction open for the whole test.
var noTimeout = kgo.TransactionTimeout(10 * time.Minute)

// TestHangingTransactions tests `kcoord txns find-hanging`. It must find the transactions that are open in Kafka's
// partitions but unknown to their coordinator. The commands that it prints must end these transactions, so that the last
// stable offset advances. The hanging transaction is opened by a late batch that belongs to no transaction: a broker
// without partition verification accepts it. Two more transactions are open, at the broker's own coordinator and in
// kcoord. They must not be reported.
func TestHangingTransactions(t *testing.T) {
	s, must := startSidecar(t), outputOf(t)
	topic := s.newTopic("records")
	client := s.Franz(t)
	produce(t, client, topic.Name, 0, 6) // two in each partition

	late := writeLateRecord(t, s.broker.Direct, topic.Name)
	foreigner := s.broker.Direct.Franz(t, kgo.TransactionalID("foreign"), noTimeout, kgo.MaxVersions(kversion.V3_7_0()))
	begin(t, foreigner, topic.Name, 1, "foreign")
	begin(t, s.Franz(t, kgo.TransactionalID("alive"), noTimeout), topic.Name, 2, "alive")
	awaitStableOffsets(t, client, topic.Name, map[int32]int64{0: 2, 1: 2, 2: 2})

	out := must(s.Admin("txns", "find-hanging"))
	rig.Expect(t, out, fmt.Sprintf(`(?m)^%s +0 +2 +%d/0 +2\S+ +-$`, topic.Name, late))
	commands := regexp.MustCompile(`(?m)^kcoord (txns abort .*)$`).FindAllStringSubmatch(out, -1)
	if len(commands) != 1 {
		t.Fatalf("there are %d commands in\n%s", len(commands), out)
	}

	// Without --yes the command only prints a plan.
	plan := strings.Fields(strings.Replace(commands[0][1], " --yes", "", 1))
	rig.Expect(t, must(s.Admin(plan...)), `Nothing was changed. To abort the transaction, add --yes.`)
	awaitStableOffsets(t, client, topic.Name, map[int32]int64{0: 2, 1: 2, 2: 2})
	rig.Expect(t, must(s.Admin(strings.Fields(commands[0][1])...)), `(?m)^Aborted\.$`)
	rig.Check(t, foreigner.EndTransaction(t.Context(), kgo.TryAbort))
	awaitStableOffsets(t, client, topic.Name, map[int32]int64{0: 4, 1: 4, 2: 2}) // one more record and its marker
	rig.Expect(t, must(s.Admin("txns", "find-hanging")), `^no hanging transactions\s*$`)
	out, err := s.Admin(strings.Fields(commands[0][1])...)
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 2 {
		t.Errorf("a second abort must exit with code 2: %v", err)
	}
	rig.Expect(t, out, fmt.Sprintf(`%s-0: producer %d/0 has no hanging transaction there`, topic.Name, late))
	rig.Expect(t, must(s.Admin("txns", "list")), `(?m)^alive +Ongoing`)

	rig.Expect(t, must(s.Admin("txns", "abort", "alive", "--yes")), `(?m)^Aborted\.$`)
	awaitStableOffsets(t, client, topic.Name, map[int32]int64{0: 4, 1: 4, 2: 4})
	expectCommitted(t, topic, "0", "1", "2", "3", "4", "5")
}

// The transaction with which an id was taken is no bypass, but a later one at the broker is.
func TestBypassingProducer(t *testing.T) {
	s, must := startSidecar(t), outputOf(t)
	topic := s.newTopic("bypass")
	transact := func(client *kgo.Client) {
		begin(t, client, topic.Name, 0, "record")
		end(t, client, kgo.TryCommit)
	}
	id := kgo.TransactionalID("shared")
	transact(s.broker.Direct.Franz(t, id))
	own := s.Franz(t, id)
	transact(own)
	must(s.Admin("txns", "take", "shared", "--yes"))
	transact(own)
	rig.Expect(t, must(s.Admin("txns", "list")), `(?m)^shared .* kcoord$`)

	bypassing := s.broker.Direct.Franz(t, id, noTimeout)
	begin(t, bypassing, topic.Name, 0, "record")
	rig.Expect(t, must(s.Admin("txns", "find-hanging", "--topic", topic.Name)), `^no hanging transactions\s*$`)
	end(t, bypassing, kgo.TryCommit)
	rig.Expect(t, must(s.Admin("txns", "list")), `(?m)^shared .* kcoord, bypassed$`)
}

// writeLateRecord writes a transactional record that belongs to no transaction to partition 0.
func writeLateRecord(t *testing.T, broker rig.Address, topic string) (producer int64) {
	t.Helper()
	producer, epoch, err := broker.Franz(t).ProducerID(t.Context())
	rig.Check(t, err)
	now := time.Now().UnixMilli()
	batch := recordbatch.Encode(nil, recordbatch.Header{
		Attributes: recordbatch.Transactional, BaseTimestamp: now, MaxTimestamp: now, ProducerID: producer, ProducerEpoch: epoch,
	}, []recordbatch.Record{{Timestamp: now, Value: []byte("late")}})
	resp, err := rig.Ask[*kmsg.ProduceResponse](broker, &kmsg.ProduceRequest{
		Version: 11, TransactionID: new("late"), Acks: -1, TimeoutMillis: 30_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}},
	})
	rig.Check(t, err)
	rig.Check(t, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
	return producer
}

// awaitStableOffsets waits until some partitions have the given last stable offsets.
func awaitStableOffsets(t *testing.T, client *kgo.Client, topic string, want map[int32]int64) {
	t.Helper()
	rig.Retry(t, "the last stable offsets", func() error {
		listed, err := kadm.NewClient(client).ListCommittedOffsets(t.Context(), topic)
		err = cmp.Or(err, listed.Error())
		for p, offset := range want {
			if got := listed[topic][p].Offset; err == nil && got != offset {
				err = fmt.Errorf("partition %d is stable to %d, not %d", p, got, offset)
			}
		}
		return err
	})
}
