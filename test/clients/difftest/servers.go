//go:build kafka && full

package difftest

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

var (
	transactionVersion = flag.String("transaction-version", "2", "transaction.version of both Kafkas and of kcoord")
	migrationPolicy    = flag.String("migration-policy", "bidirectional", "group.consumer.migration.policy of Kafka and of kcoord")
)

// coordinatorSettings apply to Kafka and to kcoord.
var coordinatorSettings = rig.Settings{
	"group.min.session.timeout.ms": fmt.Sprint(minSession), "group.initial.rebalance.delay.ms": "0", "group.max.size": "20",
	"offset.metadata.max.bytes": "4096", "transaction.max.timeout.ms": "900000",
	"transaction.abort.timed.out.transaction.cleanup.interval.ms": "200",

	"offsets.retention.check.interval.ms": "86400000", // otherwise they would delete empty groups at different times
	"offsets.topic.num.partitions":        "4",        // some requests name these partitions

	"group.consumer.assignors":              "range,uniform", // the results of range do not depend on hash maps
	"group.consumer.assignment.interval.ms": "0",
	"group.consumer.max.size":               "4",
}

// server is Kafka or kcoord, ready for sequences.
type server struct {
	addr rig.Address
	ids  map[string][16]byte // topic ids by name
}

// sidecar is kcoord with its own broker.
type sidecar struct {
	server
	node   *rig.Node
	broker *rig.Broker
}

// The tests share the servers. The first call starts one.
var (
	sharedKafka = sync.OnceValue(func() server {
		b := newBroker()
		b.Settings["transaction.partition.verification.enable"] = "true"
		b.Settings["group.consumer.migration.policy"] = *migrationPolicy
		b.Start()
		return prepare(rig.Shared(), rig.Address(b.Client.Address))
	})

	sharedKcoord = sync.OnceValue(func() sidecar {
		s := rig.StartSite(rig.Sidecars, rig.Brokers{newBroker()}, rig.Merge(coordinatorSettings, rig.Settings{
			"transaction.version": *transactionVersion, "group.consumer.migration.policy": *migrationPolicy,
			// These switch off the checks that Kafka lacks.
			"transaction.offset.commit.legacy": "allow", "transaction.stale.connection.fencing": "false",
		}))
		return sidecar{prepare(rig.Shared(), s.Node().Address), s.Node(), s.Broker()}
	})
)

// startServers returns Kafka and kcoord. The first call starts both at the same time.
func startServers() [2]server {
	rig.Jars(rig.Shared(), rig.KafkaVersion) // download them only once
	kafka := make(chan server)
	go func() { kafka <- sharedKafka() }()
	kcoord := sharedKcoord().server
	return [2]server{<-kafka, kcoord}
}

func newBroker() *rig.Broker {
	b := rig.NewBrokers(rig.Shared(), 1, coordinatorSettings)[0]
	maps.Copy(b.Settings, rig.Settings{
		"num.partitions": "4", "transaction.state.log.num.partitions": "4", "share.coordinator.state.topic.num.partitions": "4",
		"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
	})
	b.FormatFlags = []string{"--feature", "transaction.version=" + *transactionVersion}
	return b
}

// prepare creates the topics that all sequences share, and waits until the coordinators have loaded.
func prepare(t rig.T, addr rig.Address) server {
	t.Helper()
	create := func(name string, partitions int32) {
		if _, err := createTopic(addr, name, partitions); !errors.Is(err, kerr.TopicAlreadyExists) {
			rig.Check(t, err)
		}
	}
	create("dt-a", 4)
	create("dt-b", 1)
	for _, kind := range []int8{0, 1} { // Kafka now creates __consumer_offsets and __transaction_state
		rig.Retry(t, "a coordinator", func() error {
			resp, err := rig.Ask[*kmsg.FindCoordinatorResponse](addr, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "g", CoordinatorType: kind})
			return cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
		})
	}
	create("__consumer_offsets", 4) // kcoord's broker lacks this topic
	awaitLoaded(t, addr)
	s := server{addr, map[string][16]byte{}}
	rig.Await(t, "the new topics", func() bool {
		resp, err := rig.Ask[*kmsg.MetadataResponse](addr, &kmsg.MetadataRequest{Version: 12})
		rig.Check(t, err)
		for _, topic := range resp.Topics {
			s.ids[*topic.Topic] = topic.TopicID
		}
		return s.ids["dt-a"] != [16]byte{} && s.ids["dt-b"] != [16]byte{} && s.ids["__consumer_offsets"] != [16]byte{}
	})
	return s
}

// awaitLoaded waits until all shards of both coordinators answer, and until there are producer ids.
func awaitLoaded(t rig.T, addr rig.Address) {
	t.Helper()
	rig.Retry(t, "the group coordinator", func() error {
		resp, err := rig.Ask[*kmsg.ListGroupsResponse](addr, &kmsg.ListGroupsRequest{})
		return cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
	})
	describe := kmsg.NewPtrDescribeTransactionsRequest()
	for i := range 50 { // so many that each shard has at least one of these ids
		describe.TransactionalIDs = append(describe.TransactionalIDs, fmt.Sprint("t", i))
	}
	rig.Await(t, "the transaction coordinator", func() bool {
		resp, err := rig.Ask[*kmsg.DescribeTransactionsResponse](addr, describe)
		rig.Check(t, err)
		return !slices.ContainsFunc(resp.TransactionStates, func(s kmsg.DescribeTransactionsResponseTransactionState) bool {
			return s.ErrorCode != kerr.TransactionalIDNotFound.Code
		})
	})
	rig.Retry(t, "a producer id", func() error {
		resp, err := rig.Ask[*kmsg.InitProducerIDResponse](addr, &kmsg.InitProducerIDRequest{TransactionTimeoutMillis: 1000})
		return cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
	})
}
