//go:build kafka && full

package kafkatest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// rollbackTopic has the numbers from 0 on. Each group commits after the first committedRecords of them.
const rollbackTopic, committedRecords = "numbers", 3

// operator carries out the steps of `kcoord downgrade --source` in a cluster of one broker.
type operator struct {
	t       *testing.T
	broker  *rig.Broker
	release string
	done    []string // the steps

	written   int // records
	producers map[string]*kgo.Client
	consumers map[string]*kgo.Client // by group; closed if the group has no members
	streams   string                 // a group, or ""
	sharer    *kgo.Client            // of the group "queue"
}

// newOperator returns an operator whose broker has not started.
func newOperator(t *testing.T, release string, formatFlags ...string) *operator {
	b := rig.NewBrokers(t, 1, quickSettings)[0]
	b.FormatFlags = formatFlags
	for name, value := range map[string]string{
		"metadata.log.max.snapshot.interval.ms": "2000", "share.coordinator.state.topic.num.partitions": "1",
		"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
	} {
		b.Settings[name] = value
	}
	return &operator{t: t, broker: b, release: release, producers: map[string]*kgo.Client{}, consumers: map[string]*kgo.Client{}}
}

// start starts the broker, and writes the first records with a transactional id.
func (o *operator) start() {
	o.broker.Start()
	o.broker.CreateTopic(rollbackTopic, partitions, 1)
	o.startProducer("payments", committedRecords)
}

// initProducer starts or restarts a producer. Without a deadline, franz-go would wait forever for a blocked id.
func (o *operator) initProducer(id string) *kgo.Client {
	if old := o.producers[id]; old != nil {
		old.Close()
	}
	o.producers[id] = o.broker.Direct.Franz(o.t, kgo.TransactionalID(id))
	ctx, cancel := context.WithTimeout(o.t.Context(), 2*time.Minute)
	defer cancel()
	if _, _, err := o.producers[id].ProducerID(ctx); err != nil {
		o.t.Fatalf("the producer %s does not start after the steps %q: %v", id, o.done, err)
	}
	return o.producers[id]
}

// startProducer starts or restarts a producer, and commits a transaction.
func (o *operator) startProducer(id string, records int) {
	client := o.initProducer(id)
	rig.Check(o.t, client.BeginTransaction())
	produce(o.t, client, rollbackTopic, o.written, o.written+records)
	end(o.t, client, kgo.TryCommit)
	o.written += records
}

// startConsumer starts or restarts the consumer of a group. It must continue at the given record, and commits nothing.
func (o *operator) startConsumer(group string, p rig.Protocol, from int) *kgo.Client {
	if old := o.consumers[group]; old != nil {
		old.Close()
	}
	client := o.broker.Direct.Franz(o.t, p.Franz(kgo.ConsumerGroup(group), kgo.ConsumeTopics(rollbackTopic), kgo.DisableAutoCommit())...)
	consume(o.t, client, from, o.written)
	p.AwaitGroup(o.t, client, group)
	o.consumers[group] = client
	return client
}

func (o *operator) addGroup(group string, p rig.Protocol) *kgo.Client {
	client := o.startConsumer(group, p, 0)
	rig.Check(o.t, client.CommitUncommittedOffsets(o.t.Context()))
	return client
}

// streamsHeartbeat joins the streams group with epoch 0, and leaves it with epoch -1.
func (o *operator) streamsHeartbeat(epoch int32) {
	req := &kmsg.StreamsGroupHeartbeatRequest{Group: o.streams, MemberID: "m", MemberEpoch: epoch, RebalanceTimeoutMillis: -1}
	if none := []kmsg.TaskIDs{}; epoch == 0 {
		req.RebalanceTimeoutMillis, req.ProcessID, req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = 60_000, new("p"), none, none, none
		req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{rollbackTopic}}},
		}
	}
	resp, err := rig.Ask[*kmsg.StreamsGroupHeartbeatResponse](o.broker.Direct, req)
	rig.Check(o.t, cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode)))
}

func (o *operator) features() *kmsg.ApiVersionsResponse {
	resp, err := rig.Ask[*kmsg.ApiVersionsResponse](o.broker.Direct, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "test", ClientSoftwareVersion: "1"})
	rig.Check(o.t, err)
	return resp
}

// changeFeatures runs kafka-features, and waits until the broker shows the new levels.
func (o *operator) changeFeatures(args string) {
	outputOf(o.t)(brokerFeatures(o.t, o.broker, strings.Fields(args)...))
	for _, m := range regexp.MustCompile(`(\S+)=(\d+)`).FindAllStringSubmatch(args, -1) {
		rig.Await(o.t, m[0], func() bool {
			var level int16
			for _, f := range o.features().FinalizedFeatures {
				if f.Name == m[1] {
					level = f.MaxVersionLevel
				}
			}
			return fmt.Sprint(level) == m[2]
		})
	}
}

func (o *operator) awaitSnapshot() {
	// The epoch of the features is an offset in the metadata log, and a snapshot's name begins with its end offset.
	after := fmt.Sprintf("%020d", o.features().FinalizedFeaturesEpoch+1)
	rig.Await(o.t, "a snapshot", func() bool {
		files, err := os.ReadDir(filepath.Join(o.broker.Settings["log.dirs"], "__cluster_metadata-0"))
		rig.Check(o.t, err)
		return slices.ContainsFunc(files, func(f os.DirEntry) bool { return strings.HasSuffix(f.Name(), ".checkpoint") && f.Name() > after })
	})
}

// carryOut does what a step says. A step that it does not know fails the test.
func (o *operator) carryOut(step string) {
	o.done = append(o.done, step)
	var m []string
	says := func(pattern string) bool {
		m = regexp.MustCompile("^" + pattern).FindStringSubmatch(step)
		return m != nil
	}
	switch {
	case says(`Run this check again\.`):
	case says(`Choose Kafka (\S+) instead`):
		o.release = m[1]
	case says(`Run kafka-features.sh --bootstrap-server ` + string(o.broker.Direct) + ` (\w+(?: --feature [a-z.]+=\d+)+)(, and restart the brokers one after the other)?\.( Through kcoord, .*)?$`):
		o.changeFeatures(m[1])
		if m[2] != "" {
			o.broker.Stop()
			o.broker.Start()
		}
	case says(`Wait until every broker and controller has a new .checkpoint file`):
		o.awaitSnapshot()
	case says(`Restart all transactional producers, and commit one transaction with each`):
		for id := range o.producers {
			o.startProducer(id, 1)
		}
	case says(`Restart all transactional producers\.$`):
		for id := range o.producers {
			o.initProducer(id)
		}
	case says(`Restart the consumers that use group.protocol=consumer with group.protocol=classic`):
		o.startProducer("payments", 1) // a consumer has joined when it reads this record
		for group := range o.consumers {
			o.startConsumer(group, rig.Classic, committedRecords)
		}
	case says(`Stop the applications that use group.protocol=streams`):
		o.streamsHeartbeat(-1)
		o.startProducer("payments", 1)
		o.startConsumer(o.streams, rig.Classic, committedRecords)
	case says(`Stop the consumers of the share groups, and delete these groups with kafka-share-groups.sh --delete`):
		o.sharer.Close()
		outputOf(o.t)(rig.Tool(o.t, "org.apache.kafka.tools.consumer.group.ShareGroupCommand", "--bootstrap-server", string(o.broker.Direct), "--delete", "--group", "queue"))
	default:
		o.t.Fatalf("no test carries out the step %q", step)
	}
}

// rollBack follows the reports until one has no steps. It then starts the older release, and checks the clients. The
// steps must match the patterns, in this order.
func (o *operator) rollBack(verdict string, patterns ...string) {
	check := func() rollbackReport { return checkRollback(o.t, o.release, string(o.broker.Direct)) }
	r := check()
	if r.Verdict != verdict {
		o.t.Errorf("the first report is %+v", r)
	}
	for ; len(r.Steps) > 0 && len(o.done) <= len(patterns); r = check() {
		for _, step := range r.Steps {
			o.carryOut(step)
		}
	}
	if r.Verdict != "safe" || !slices.EqualFunc(o.done, patterns, func(step, pattern string) bool { return regexp.MustCompile(pattern).MatchString(step) }) {
		o.t.Fatalf("after the steps\n%s\nthe report is %+v", strings.Join(o.done, "\n"), r)
	}
	for id := range o.producers {
		o.startProducer(id, 1)
	}
	for _, clients := range []map[string]*kgo.Client{o.consumers, o.producers} {
		for _, client := range clients {
			client.Close()
		}
	}

	o.broker.Stop()
	o.broker.ClassPath = rig.Jars(o.t, o.release)
	o.broker.Start()
	for id := range o.producers {
		o.startProducer(id, 1)
	}
	for group := range o.consumers {
		rig.Check(o.t, o.startConsumer(group, rig.Classic, committedRecords).CommitUncommittedOffsets(o.t.Context()))
	}
	if r := check(); r.Verdict != "safe" || len(r.Steps) > 0 {
		o.t.Errorf("with Kafka %s, the report is %+v", o.release, r)
	}
}

const checkAgain, newSnapshot = "check again", "checkpoint"

func TestRollbackStepsForConsumersAndProducers(t *testing.T) {
	o := newOperator(t, "3.9.1", "--release-version", "4.0-IV0")
	o.broker.Start()
	o.changeFeatures("upgrade --feature transaction.version=2")
	o.start()
	o.addGroup("live", rig.Consumer)
	o.addGroup("empty", rig.Consumer).Close()
	o.startProducer("orders", 1)
	o.rollBack("lossy", "protocol=classic", `transaction.version=1\.`, "commit one transaction", checkAgain,
		`downgrade --feature transaction.version=0 --feature group.version=0 --feature metadata.version=21\.`, newSnapshot)
}

// TestRollbackStepsForUnusedTransactionVersion has only records of the older protocol.
func TestRollbackStepsForUnusedTransactionVersion(t *testing.T) {
	o := newOperator(t, "3.9.1", "--release-version", "3.9")
	o.start()
	o.changeFeatures("upgrade --feature transaction.version=2")
	o.rollBack("safe", `transaction.version=1\.`, `producers\.`, checkAgain, `transaction.version=0\.`, newSnapshot)
}

// TestRollbackStepsForBlockedProducers begins with a cluster in which somebody has lowered transaction.version too early.
func TestRollbackStepsForBlockedProducers(t *testing.T) {
	o := newOperator(t, "3.9.1", "--release-version", "3.9")
	o.broker.Start()
	o.changeFeatures("upgrade --feature transaction.version=2")
	o.start()
	awaitCompleteCommit(t, o.broker, "payments")
	o.changeFeatures("downgrade --feature transaction.version=0")
	resp, err := rig.Ask[*kmsg.InitProducerIDResponse](o.broker.Direct, &kmsg.InitProducerIDRequest{Version: 1, TransactionalID: new("payments"), TransactionTimeoutMillis: 60_000})
	if err = cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode)); !errors.Is(err, kerr.UnsupportedVersion) {
		t.Fatalf("the producer starts with %v", err)
	}
	o.rollBack("lossy", "upgrade --feature transaction.version=1", "commit one transaction", checkAgain, `transaction.version=0\.`, newSnapshot)
}

func TestRollbackStepsForStreamsAndShareGroups(t *testing.T) {
	o := newOperator(t, "4.1.1", "--release-version", "4.2")
	o.start()
	o.streams = "app"
	o.addGroup(o.streams, rig.Classic).Close()
	o.streamsHeartbeat(0)
	o.sharer = o.broker.Direct.Franz(t, kgo.ShareGroup("queue"), kgo.ConsumeTopics(rollbackTopic))
	rig.Await(t, "a record of the share group", func() bool {
		o.startProducer("payments", 1)                    // a new share group begins at the end
		return o.sharer.PollFetches(nil).NumRecords() > 0 //nolint:staticcheck // without a context, franz-go does not wait
	})
	o.rollBack("lossy", "protocol=streams", "share groups", checkAgain,
		`downgrade --feature share.version=0 --feature streams.version=0 --feature metadata.version=27\. Through kcoord, .* 4.2-IV0, 4.2-IV1, .* --unsafe`, newSnapshot)
}

func TestRollbackStepsForReleaseWithoutKIP915(t *testing.T) {
	o := newOperator(t, "3.4.0")
	// Kafka 3.4 needs static voters, and does not let controllers advertise an address.
	b := o.broker
	b.Settings["controller.quorum.voters"] = "1@" + b.Settings["controller.quorum.bootstrap.servers"]
	delete(b.Settings, "controller.quorum.bootstrap.servers")
	b.Settings["advertised.listeners"] = fmt.Sprintf("PLAINTEXT://%s,INTERNAL://%s", b.Client.Address, b.Direct)
	outputOf(t)(rig.Tool(t, "kafka.tools.StorageTool", "format", "-t", "AAAAAAAAAAAAAAAAAAAAAQ", "-c", b.PropertiesFile(), "--release-version", "3.4"))
	o.start()
	o.addGroup("billing", rig.Classic)
	o.rollBack("lossy", "Kafka 3.4.1")
}

// TestRollbackBeforeFinalizing has new brokers in a cluster that still has its old metadata.version.
func TestRollbackBeforeFinalizing(t *testing.T) {
	o := newOperator(t, "3.9.1", "--release-version", "3.9")
	o.start()
	o.addGroup("billing", rig.Classic)

	// The rig's controller has dynamic voters, which need Kafka 3.9.
	if r := checkRollback(t, "3.8.1", string(o.broker.Direct)); r.Verdict != "impossible" {
		t.Errorf("the report for 3.8.1 is %+v", r)
	}
	if out, err := brokerFeatures(t, o.broker, "downgrade", "--unsafe", "--feature", "kraft.version=0"); err == nil {
		t.Errorf("Kafka has lowered kraft.version: %s", out)
	}
	o.rollBack("safe")
}

func awaitCompleteCommit(t *testing.T, b *rig.Broker, id string) {
	rig.Await(t, "the markers of "+id, func() bool {
		resp, _ := rig.Ask[*kmsg.DescribeTransactionsResponse](b.Direct, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}})
		return len(resp.TransactionStates) == 1 && resp.TransactionStates[0].State == "CompleteCommit"
	})
}

// TestNewToolWithKafka3 uses a version of UpdateFeatures that the broker lacks. Its refusals must still reach the tool.
func TestNewToolWithKafka3(t *testing.T) {
	b := rig.NewBrokers(t, 1, quickSettings)[0]
	b.ClassPath = rig.Jars(t, "3.9.1")
	s := startOwnSidecar(t, b, nil)
	tool := features{t, s.Address}
	tool.fails("upgrade --feature metadata.version=33", `only supports versions`)
	tool.fails("downgrade --feature metadata.version=14", `Refusing to perform`)
	tool.succeeds("downgrade --feature metadata.version=20", `was downgraded to 20`)
}
