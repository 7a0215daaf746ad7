//go:build linux

package main

import (
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	replicaCount = 3 // also the number of brokers with records

	// Broker 1 leads partitions 0 and 3 of these topics, broker 2 leads 1 and 4, and broker 3 leads 2 and 5.
	recordsTopic      = "records"
	transactionsTopic = "transactions"
)

// choice says which brokers have a sidecar.
type choice struct {
	name                 string
	newBrokers, sidecars int // the brokers with the highest ids get the sidecars
}

var (
	kafkaAlone   = choice{name: "Kafka"}
	onAllBrokers = choice{name: "sidecars on all brokers", sidecars: replicaCount}
	onNewBrokers = choice{name: "sidecars on new brokers", newBrokers: 3, sidecars: 3}
)

// replicatedCluster is a cluster with replication 3. Its CPU time is that of all its brokers and sidecars.
type replicatedCluster struct {
	*server
	site   *rig.Site
	hasTLS bool

	writers []*txnProducer // all producers that the mode loop has verified so far; their records share a topic
}

// startReplicated starts brokers that verify transactions, with one listener for clients and one for replication. TLS applies
// to both. kcoord coordinates all new names.
func (b *bench) startReplicated(ch choice, hasTLS bool) *replicatedCluster {
	protocol, settings := "PLAINTEXT", rig.Merge(promptDeletion, rig.Settings{"inter.broker.listener.name": "REPLICATION", "min.insync.replicas": "2"})
	if hasTLS {
		protocol, settings = "SSL", rig.Merge(settings, rig.Settings{
			"ssl.keystore.type": "PEM", "ssl.keystore.location": rig.SecuredFile("server.pem"),
			"ssl.truststore.type": "PEM", "ssl.truststore.location": rig.SecuredFile("ca.crt"),
		})
	}
	brokers := rig.NewBrokers(b.t, replicaCount+ch.newBrokers, settings)
	var sidecars []*rig.Node
	for i, broker := range brokers {
		broker.Client.Name, broker.Client.Protocol = "CLIENT", protocol
		broker.Listen("REPLICATION", protocol)
		if i >= len(brokers)-ch.sidecars {
			sidecars = append(sidecars, b.takeListeners(broker))
		}
	}
	b.startAsProduction(brokers)
	c := &replicatedCluster{
		server: kafkaServer(brokers...), hasTLS: hasTLS,
		site: &rig.Site{Brokers: brokers, Data: brokers[:replicaCount], Coordinators: brokers[ch.newBrokers:]},
	}
	c.name, c.address = ch.name, rig.Address(brokers[0].Client.Advertised)
	if hasTLS {
		encrypt := b.encrypt()
		c.logIn = func(plain *rawclient.Conn) (*rawclient.Conn, error) {
			conn := encrypt(plain)
			return conn, conn.Conn.(*tls.Conn).HandshakeContext(b.t.Context()) // a sidecar does not wait long for it
		}
	}
	c.site.PlaceTopics() // first, because kcoord's requests would make the brokers create these topics
	if sidecars != nil {
		c.site.Kcoord = rig.QuorumOf(sidecars...)
		rig.StartStatic(sidecars)
		for _, n := range sidecars {
			c.processes = append(c.processes, n)
		}
		for _, kind := range []string{"txns", "groups"} {
			rig.Retry(b.t, "kcoord to take all "+kind, func() error {
				_, err := sidecars[0].Admin(kind, "take", ".*", "--yes")
				return err
			})
		}
	}
	b.createReplicated(c, recordsTopic)
	b.createReplicated(c, transactionsTopic)
	return c
}

// takeListeners returns a sidecar for the addresses that a broker advertises. As after kcoord init, the listener for clients drops
// TLS between the sidecar and the broker.
func (b *bench) takeListeners(broker *rig.Broker) *rig.Node {
	settings := rig.Settings{"sidecar.takes.port": "true", "sidecar.broker.user": fmt.Sprint(os.Geteuid()), "upstream": broker.Client.Address}
	var listeners, protocols []string
	for _, name := range []string{"CLIENT", "REPLICATION", "INTERNAL"} { // only the rig uses the last one
		l := broker.Listeners()[name]
		l.Advertised = freeport.Address()
		listeners, protocols = append(listeners, name+"://"+l.Advertised), append(protocols, name+":"+l.Protocol)
		if l != broker.Client {
			upstream := "listener.name." + strings.ToLower(name) + ".upstream"
			settings[upstream], settings[upstream+".security.protocol"] = l.Address, l.Protocol
		}
	}
	settings["listeners"], settings["listener.security.protocol.map"] = strings.Join(listeners, ","), strings.Join(protocols, ",")
	if broker.Client.Protocol == "SSL" {
		settings["ssl.keystore.location"], settings["upstream.ssl.truststore.location"] = rig.SecuredFile("server.pem"), rig.SecuredFile("ca.crt")
	}
	broker.Client.Protocol = "PLAINTEXT"
	n := rig.NewNode(b.t, rig.Merge(settings, b.kcoordSettings()))
	delete(n.Settings, "listen")
	return n
}

func (b *bench) createReplicated(c *replicatedCluster, name string) {
	t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	for p := range int32(2 * replicaCount) {
		t.ReplicaAssignment = append(t.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{
			Partition: p, Replicas: []int32{p%replicaCount + 1, (p+1)%replicaCount + 1, (p+2)%replicaCount + 1},
		})
	}
	b.create(c.broker, t)
}

// emptyRecords replaces the topic for records, and waits until its old files are gone and the followers fetch again.
func (b *bench) emptyRecords(c *replicatedCluster) {
	resp, err := rig.Ask[*kmsg.DeleteTopicsResponse](c.broker.Direct, &kmsg.DeleteTopicsRequest{Version: 4, TimeoutMillis: 50_000, TopicNames: []string{recordsTopic}})
	b.check(err)
	b.check(kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	rig.Await(b.t, "the removal of the files of "+recordsTopic, func() bool {
		return !slices.ContainsFunc(c.site.Data, func(broker *rig.Broker) bool {
			left, err := filepath.Glob(filepath.Join(broker.Settings["log.dirs"], recordsTopic+"-*"))
			return err != nil || len(left) > 0
		})
	})
	b.createReplicated(c, recordsTopic)
	b.checkServer(c.server, each(b.replicatedProducers(c, newBatch(1)), func(produce operation) error { return produce() }))
}

// at returns the cluster's server with another address.
func (c *replicatedCluster) at(address string) *server {
	s := *c.server
	s.address = rig.Address(address)
	return &s
}

func (c *replicatedCluster) leaderOf(partition int32) *server {
	return c.at(c.site.Data[partition%replicaCount].Client.Advertised)
}

// replicatedProducers returns a producer with acks=all for each broker with records.
func (b *bench) replicatedProducers(c *replicatedCluster, batch []byte) (all []operation) {
	for p := range int32(replicaCount) {
		all = append(all, producerTo(b.connect(c.leaderOf(p)), recordsTopic, p, allReplicas, batch))
	}
	return all
}

// replicatedTxnProducers returns producers that find their coordinators as a client does. Their ids are the same in all clusters,
// and so are the brokers that verify their writes.
func (b *bench) replicatedTxnProducers(c *replicatedCluster, version rig.TransactionVersion) (all []*txnProducer) {
	bootstrap := b.connect(c.server)
	metadata, err := ask(bootstrap, &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: new(transactionsTopic)}}},
		func(r *kmsg.MetadataResponse) int16 { return r.Topics[0].ErrorCode })
	b.checkServer(c.server, err)
	for i := range int32(replicaCount * replicaCount) {
		name, partition := fmt.Sprintf("producer-v%d-%d", version, i), i/replicaCount
		found, err := ask(bootstrap, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: name, CoordinatorType: 1},
			func(r *kmsg.FindCoordinatorResponse) int16 { return r.ErrorCode })
		b.checkServer(c.server, err)
		coordinator := c.at(net.JoinHostPort(found.Host, fmt.Sprint(found.Port)))
		p := b.newTxnProducer(coordinator, name, version, metadata.Topics[0], partition, partition+replicaCount)
		p.leader = b.connectAsJava(c.leaderOf(partition))
		all = append(all, p)
	}
	return all
}

// checkOwner fails unless kcoord coordinates the producers, if the cluster has sidecars.
func (b *bench) checkOwner(c *replicatedCluster, producers []*txnProducer) {
	if c.site.Kcoord == nil {
		return
	}
	owned, err := c.site.Node().Admin("txns", "list", "--owner", "kcoord")
	b.checkServer(c.server, err)
	for _, p := range producers {
		if !strings.Contains(owned, p.name) {
			b.t.Fatalf("%s: kcoord does not coordinate %s", c.name, p.name)
		}
	}
}

// leaderEpochs returns the leader epoch of each partition. It also changes if a leader moves away and back.
func (b *bench) leaderEpochs(c *replicatedCluster) map[string]int32 {
	metadata, err := rig.Ask[*kmsg.MetadataResponse](c.broker.Direct, &kmsg.MetadataRequest{Version: 7})
	b.checkServer(c.server, err)
	epochs := map[string]int32{}
	for _, t := range metadata.Topics {
		for _, p := range t.Partitions {
			epochs[fmt.Sprint(*t.Topic, "-", p.Partition)] = p.LeaderEpoch
		}
	}
	return epochs
}

// sidecarThat waits until the quorum has a leader, and returns that node or a follower.
func (b *bench) sidecarThat(leads bool, c *replicatedCluster) *rig.Node {
	nodes, leader := c.site.Kcoord.Nodes, -1
	rig.Await(b.t, "a leader of the quorum", func() bool {
		leader = slices.IndexFunc(nodes, func(n *rig.Node) bool { return n.HasMetric("kcoord_quorum_leader 1") })
		return leader >= 0
	})
	if leads {
		return nodes[leader]
	}
	return nodes[(leader+1)%len(nodes)]
}

// retryingProducers returns an idempotent producer with acks=all for each broker with records. They retry every 100 ms.
func (b *bench) retryingProducers(c *replicatedCluster) (all []operation) {
	options := append(rig.FranzRetries(), kgo.ProducerLinger(0), kgo.RecordDeliveryTimeout(rawclient.ResponseTimeout))
	if c.hasTLS {
		options = append(options, kgo.Dialer((&tls.Dialer{Config: b.tlsConfig()}).DialContext))
	}
	for p := range int32(replicaCount) {
		client := c.address.Franz(b.t, options...)
		all = append(all, func() error {
			return client.ProduceSync(b.t.Context(), &kgo.Record{Topic: recordsTopic, Partition: p, Value: make([]byte, 1000)}).FirstErr()
		})
	}
	return all
}
