//go:build kafka

package gatewaytest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// transact writes a record to each of three partitions in one transaction. It calls meanwhile before the end.
func transact(t *testing.T, producer *kgo.Client, topic, value string, end kgo.TransactionEndTry, meanwhile func()) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	rig.Check(t, producer.BeginTransaction())
	for p := range int32(3) {
		rig.Check(t, producer.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: p, Value: []byte(value)}).FirstErr())
	}
	meanwhile()
	rig.Check(t, producer.EndTransaction(ctx, end))
}

// TestQuorumOfSidecars writes transactions of both versions through all sidecars, while the leader changes. Readers see
// the records only if the markers reach all brokers.
func TestQuorumOfSidecars(t *testing.T) {
	shared, listeners := sharedBrokers()
	var brokers rig.Brokers
	for i, b := range shared {
		brokers = append(brokers, b.For(t))
		brokers[i].Client = listeners[i]
	}
	brokers[0].CreateTopic("sidecars", 3, 1)
	c := rig.Sidecars(brokers, quickRebalances)
	rig.StartStatic(c.Nodes)
	for id, versions := range map[string]*kversion.Versions{"one": kversion.V3_4_0(), "two": kversion.Stable()} {
		producer := c.Franz(t, kgo.TransactionalID(id), kgo.MaxVersions(versions))
		transact(t, producer, "sidecars", "committed", kgo.TryCommit, func() { c.Admin("quorum", "transfer") })
		transact(t, producer, "sidecars", "aborted", kgo.TryAbort, func() {})
	}
	reader := c.Franz(t, kgo.ConsumerGroup("sidecars"), kgo.ConsumeTopics("sidecars"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	read := map[string]int{}
	rig.Retry(t, "the committed records", func() error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) { read[string(r.Value)]++ })
		if read["committed"] != 6 || len(read) != 1 {
			return fmt.Errorf("got %v", read)
		}
		return nil
	})
	out, err := rig.Run(t, "check", "--listen", listeners[0].Advertised, "--upstream", listeners[0].Address)
	rig.Check(t, err)
	rig.Expect(t, out, "The sidecars of these brokers are nodes of one quorum")
}

// TestQuorumOfGateways kills the only gateway that a Java consumer was told about, which is also the leader.
func TestQuorumOfGateways(t *testing.T) {
	brokers, _ := sharedBrokers()
	first := brokers[0].For(t)
	first.CreateTopic("gateways", 3, 1)
	c := rig.NewQuorum(first, quickRebalances)
	for i, n := range c.Nodes {
		n.Settings["upstream"] = brokers[i].Client.Address
	}
	rig.StartStatic(c.Nodes)
	producer := c.Franz(t, kgo.TransactionalID("gateways"))
	transact(t, producer, "gateways", "before", kgo.TryCommit, func() {})
	leader := c.Leader()
	command := rig.Java(t.Context(), rig.Jars(t, rig.KafkaVersion), consoleTool,
		"--bootstrap-server", string(leader.Address), "--topic", "gateways", "--group", "gateways", "--from-beginning",
		"--max-messages", "6", "--isolation-level", "read_committed",
		"--command-property", "metadata.recovery.strategy=none", "--command-property", "auto.commit.interval.ms=200")
	consumer := rig.Background(t, "the consumer", command)
	rig.Await(t, "the consumer's commit", func() bool {
		offsets, err := kadm.NewClient(producer).FetchOffsets(t.Context(), "gateways")
		return err == nil && len(offsets) > 0
	})
	transact(t, producer, "gateways", "after", kgo.TryCommit, leader.Kill)
	rig.Await(t, "the consumer to exit", func() bool { return !consumer.Runs() })
	rig.Expect(t, consumer.Log(), `(?ms)(^before$.*){3}`, `(?ms)(^after$.*){3}`)
	if !command.ProcessState.Success() {
		t.Errorf("the consumer ended with %s", command.ProcessState)
	}
	var out string
	rig.Retry(t, "the list of groups", func() (err error) { // it fails while Metadata names the dead gateway
		out, err = rig.Tool(t, groupTool, "--bootstrap-server", string(c.Others(leader)[0].Address), "--describe", "--all-groups")
		if err == nil && !strings.Contains(out, "CURRENT-OFFSET") {
			return errors.New(out)
		}
		return err
	})
	rig.Expect(t, out, `gateways +gateways +2 +[34] `)
}
