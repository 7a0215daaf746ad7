//go:build linux

package main

import (
	"fmt"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	txnProducers  = 32
	txnPartitions = 8 // of the topic
)

var txnVersions = []rig.TransactionVersion{rig.V1, rig.V2}

// txnClients are the producers of one server, and their topic.
type txnClients struct {
	topic     string
	producers map[rig.TransactionVersion][]*txnProducer
}

func (c txnClients) all() []*txnProducer {
	return slices.Concat(c.producers[rig.V1], c.producers[rig.V2])
}

// transactions compares Kafka alone with a gateway in front of another Kafka. The gateway's CPU time includes its broker's.
//
// A producer begins its next transaction at once, usually before the markers of the previous one are written. kcoord holds
// that request until they are. In version 1, Kafka answers CONCURRENT_TRANSACTIONS, and the client retries much sooner than a
// real one. In version 2, Kafka retries itself after add.partitions.to.txn.retry.backoff.ms, which is 20 ms by default.
func (b *bench) transactions() {
	servers := b.startPair(1, b.startTxnBroker(rig.Settings{"transaction.partition.verification.enable": "false"}),
		func() rig.Brokers { return rig.Brokers{b.startTxnBroker(nil)} })
	var clients []txnClients
	for _, s := range servers {
		s.bystander = nil // no mirror has work to do
		if !s.isKafka {
			s.processes = append(s.processes, s.broker)
		}
		clients = append(clients, b.newTxnClients(s))
	}
	for i, s := range servers {
		b.warmUpTxnBroker(s, clients[i])
	}
	results := comparisonOf(servers)
	for _, version := range txnVersions {
		b.compareProducers(results, servers, clients, version)
	}
	for _, version := range txnVersions {
		b.compareOneProducer(results, servers, clients, version)
	}
	for i, c := range clients {
		b.checkServer(servers[i], b.verifyRecords(servers[i].broker, c.topic, c.all()))
	}
	results.print(b.out)
}

func (b *bench) startTxnBroker(settings rig.Settings) *rig.Broker {
	with := *b
	with.common = settings
	broker := with.startKafka(b.t, 1)[0]
	b.create(broker, coordinatorTopic("__transaction_state", 1))
	return broker
}

// newTxnClients creates a topic, and connects producers to the address that the server advertises for its leader.
func (b *bench) newTxnClients(s *server) txnClients {
	c := txnClients{topic: b.newName(), producers: map[rig.TransactionVersion][]*txnProducer{}}
	s.broker.CreateTopic(c.topic, txnPartitions, 1)
	metadata, err := ask(b.connect(s), &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: &c.topic}}},
		func(r *kmsg.MetadataResponse) int16 { return r.Topics[0].ErrorCode })
	b.checkServer(s, err)
	leader := *s
	leader.address = rig.Address(net.JoinHostPort(metadata.Brokers[0].Host, fmt.Sprint(metadata.Brokers[0].Port)))
	for _, version := range txnVersions {
		for i := range int32(txnProducers) {
			name := fmt.Sprintf("%s-v%d-%02d", c.topic, version, i)
			p := b.newTxnProducer(&leader, name, version, metadata.Topics[0], i%txnPartitions, (i+1)%txnPartitions)
			c.producers[version] = append(c.producers[version], p)
		}
	}
	return c
}

// warmUpTxnBroker uses both versions at once, so that neither makes the JVM discard the other's compiled code.
func (b *bench) warmUpTxnBroker(s *server, c txnClients) {
	b.checkServer(s, each(c.all(), (*txnProducer).commit)) // no measured transaction is a producer's first
	broker := kafkaServer(s.broker)
	broker.name = "The broker of " + s.name
	half := *b
	half.warmup /= 2 // two brokers share the longest wait for the compilers
	mixed := slices.Concat(c.producers[rig.V1][:txnProducers/2], c.producers[rig.V2][:txnProducers/2])
	half.warmUp(broker, commitsOf(mixed), load{name: "Transactions", warmup: b.warmup, awaitsCompilers: true})
}

// compareProducers repeats its rounds while the JIT compilers of either broker work during them.
func (b *bench) compareProducers(results *table, servers []*server, clients []txnClients, version rig.TransactionVersion) {
	for attempt := 1; ; attempt++ {
		rounds := comparisonOf(servers)
		compiling := b.takeProducerRounds(rounds, servers, clients, version)
		if compiling < warmShare || attempt == maxAttempts {
			results.addAll(rounds)
			return
		}
		b.t.Logf("a broker's compilers took %.1f %% of the CPU time for transaction version %d, so these rounds count as warm-up", compiling, version)
	}
}

// takeProducerRounds returns the highest share of a server's JIT compilers, in percent.
func (b *bench) takeProducerRounds(results *table, servers []*server, clients []txnClients, version rig.TransactionVersion) (compiling float64) {
	name := fmt.Sprintf("Transaction version %d, %d producers", version, txnProducers)
	var operations [][]operation
	var retries, compilers []func() float64
	for i, c := range clients {
		operations = append(operations, commitsOf(c.producers[version]))
		retries = append(retries, retriesOf(c.producers[version]))
		compilers = append(compilers, b.compilersShare(servers[i]))
	}
	// Two kcoords share their broker, so its time between the turns belongs to neither.
	b.takeRounds(results, servers, operations, load{name: name, countsBackground: b.against == ""})
	for i := range servers {
		share := compilers[i]()
		compiling = max(compiling, share)
		results.add(name+", retries of the client", i, retries[i]())
		results.add(name+", JIT compilers (% of CPU)", i, share)
	}
	return compiling
}

// compareOneProducer retries without a backoff, which would be longer than a whole transaction.
func (b *bench) compareOneProducer(results *table, servers []*server, clients []txnClients, version rig.TransactionVersion) {
	var operations [][]operation
	for _, c := range clients {
		p := c.producers[version][0]
		p.backoff = 0
		operations = append(operations, []operation{p.commit})
	}
	short := *b
	short.turn /= 2
	short.takeRounds(results, servers, operations, load{name: fmt.Sprintf("Transaction version %d, one producer", version)})
}

func commitsOf(producers []*txnProducer) (all []operation) {
	for _, p := range producers {
		all = append(all, p.commit)
	}
	return all
}

// retriesOf returns a function that tells how often the mean transaction has since got CONCURRENT_TRANSACTIONS.
func retriesOf(producers []*txnProducer) func() float64 {
	count := func() (retries, committed int) {
		for _, p := range producers {
			retries, committed = retries+p.retries, committed+p.committed
		}
		return retries, committed
	}
	retriesBefore, committedBefore := count()
	return func() float64 {
		retries, committed := count()
		return float64(retries-retriesBefore) / float64(committed-committedBefore)
	}
}
