//go:build kafka && full

package securitytest

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestThreeBrokers(t *testing.T) {
	k := newCluster(t, 3, rig.Settings{"broker.session.timeout.ms": "60000"}).start(t) // a busy machine must not fence a broker
	if !testing.Short() {                                                              // the quorums below and the tests with one broker have the same clients and mechanisms
		t.Run("gateway", k.testGateway)
		t.Run("consumer protocol", func(t *testing.T) { k.testConsumerProtocol(t, k.startGateway(t), gatewayIdentities...) })
		t.Run("short sessions", k.testShortSessions)
	}
	t.Run("quorum of gateways", k.testQuorumOfGateways)
	t.Run("quorum of sidecars", k.testQuorumOfSidecars)
}

// startQuorum starts a kcoord for each broker. The nodes use mutual TLS among each other.
func startQuorum(t *testing.T, brokers rig.Brokers, settingsFor func(*rig.Broker) rig.Settings) (nodes []*node) {
	var voters []*rig.Node
	for _, b := range brokers {
		n := newNode(t, settingsFor(b), rig.Settings{
			"quorum.node.id": fmt.Sprint(b.ID), "quorum.listen": freeport.Address(),
			"quorum.ssl.keystore.type": "PEM", "quorum.ssl.keystore.location": rig.SecuredFile("kcoord.pem"),
			"quorum.ssl.truststore.type": "PEM", "quorum.ssl.truststore.location": rig.SecuredFile("ca.crt"),
			"quorum.fetch.timeout.ms": "4000", // a busy machine must not cause an election
		})
		n.ID = b.ID
		nodes, voters = append(nodes, n), append(voters, n.Node)
	}
	rig.StartStatic(voters)
	return nodes
}

// awaitLeader returns the index of the leader.
func awaitLeader(t *testing.T, nodes []*node) (leader int) {
	rig.Await(t, "an election", func() bool {
		leader = slices.IndexFunc(nodes, func(n *node) bool { return n.metric(t, "kcoord_quorum_leader") == 1 })
		return leader >= 0
	})
	return leader
}

// transactAround opens a transaction for each identity, and causes a fault. Then it commits these transactions and one
// more for each identity.
func (k *cluster) transactAround(t *testing.T, n *node, identities []identity, fault func()) {
	topic, want := unique("output"), map[string]int{}
	k.createTopics(t, outputPartitions, topic)
	clients := map[string]*kgo.Client{}
	for _, i := range identities {
		id := unique(i.String())
		cl := i.client(t, n.at, append(transactional(id), kgo.UnknownTopicRetries(-1))...)
		rig.Check(t, errors.Join(cl.BeginTransaction(), writeToAll(testContext(t), cl, topic, id)))
		clients[id], want[id] = cl, 2*outputPartitions
	}
	fault()
	ctx := testContext(t)
	for id, cl := range clients {
		rig.Check(t, cl.EndTransaction(ctx, kgo.TryCommit))
		rig.Check(t, errors.Join(cl.BeginTransaction(), writeToAll(ctx, cl, topic, id), cl.EndTransaction(ctx, kgo.TryCommit)))
	}
	k.awaitCommitted(t, topic, want)
}

// checkRightsApply checks that a leader serves alice and refuses a user without rights.
//
// kcoord's account may not describe groups, so only a client that follows FindCoordinator can create one.
func (k *cluster) checkRightsApply(t *testing.T, n *node, identities []identity) {
	k.createTopics(t, 1, commitTopic)
	for _, i := range identities {
		cl, alice, nobody := i.client(t, n.at), i.connect(t, n.at), i.as("none").connect(t, n.at)
		for partition := range 4 { // of __consumer_offsets, so that each broker looks up a group
			group := fmt.Sprint("after-fault-", i, partition)
			commitWith(t, cl, group, 1)
			if n.HasDataBrokers() && !n.isNamedFor(t, alice, group) {
				continue
			}
			awaitCommit(t, alice, group, nil)
			if err := commitOffset(nobody, group); !errors.Is(err, kerr.GroupAuthorizationFailed) {
				t.Errorf("%s: a user without rights got %v", i, err)
			}
		}
	}
}

// isNamedFor reports whether FindCoordinator names a node for a group.
func (n *node) isNamedFor(t *testing.T, c *rawclient.Conn, group string) bool {
	found := exchange(t, c, &kmsg.FindCoordinatorRequest{CoordinatorKey: group}).(*kmsg.FindCoordinatorResponse)
	rig.Check(t, kerr.ErrorForCode(found.ErrorCode))
	return slices.Contains(slices.Collect(maps.Values(n.at)), fmt.Sprint(found.Host, ":", found.Port))
}

// testQuorumOfGateways tells the clients only about a follower. Later it kills the leader.
func (k *cluster) testQuorumOfGateways(t *testing.T) {
	nodes := startQuorum(t, k.Brokers, func(*rig.Broker) rig.Settings { return k.gatewaySettings() })
	w := workload{cluster: k, libraries: allLibraries(t), identities: []identity{withSCRAM.on("SECURE"), withOAuth, withCertificate}}
	rig.Check(t, w.run(t, nodes[(awaitLeader(t, nodes)+1)%len(nodes)]))

	leader := awaitLeader(t, nodes)
	others := slices.Concat(nodes[:leader], nodes[leader+1:])
	k.transactAround(t, others[0], gatewayIdentities, nodes[leader].Kill)
	k.checkRightsApply(t, others[awaitLeader(t, others)], gatewayIdentities)
	rig.Check(t, w.checkOffsets(t, others[0]))
	k.testConsumerProtocol(t, others[0], withPlain, withOAuth, withCertificate)
}

// testQuorumOfSidecars kills the leader, and starts it again after the election. The markers pass through all sidecars.
func (k *cluster) testQuorumOfSidecars(t *testing.T) {
	nodes := startQuorum(t, k.Brokers, sidecarSettings)
	w := workload{cluster: k, libraries: allLibraries(t), identities: sidecarIdentities}
	rig.Check(t, w.run(t, nodes[(awaitLeader(t, nodes)+1)%len(nodes)]))

	leader := awaitLeader(t, nodes)
	others := slices.Concat(nodes[:leader], nodes[leader+1:])
	k.transactAround(t, others[0], sidecarIdentities, func() {
		nodes[leader].Kill()
		awaitLeader(t, others)
		nodes[leader].Start()
	})
	k.checkRightsApply(t, nodes[awaitLeader(t, nodes)], sidecarIdentities)
	rig.Check(t, w.checkOffsets(t, others[0]))
	k.testConsumerProtocol(t, others[0], sidecarIdentities...)
}

// TestBrokerRestart restarts the only broker. While it is down, clients cannot log in or gain rights.
func TestBrokerRestart(t *testing.T) {
	k := newCluster(t, 1, nil).start(t)
	n, _ := k.startWithBystander(t)
	bySASL, byCertificate := withPlain.as("none").connect(t, n.at), withCertificate.as("none").connect(t, n.at)
	k.transactAround(t, n, gatewayIdentities, func() {
		k.Brokers[0].Stop()
		// Clients give up after SASL_AUTHENTICATION_FAILED, but retry after a closed connection.
		if err := withPlain.try(n.at); !isClosed(err) {
			t.Errorf("a login without a broker got %v", err)
		}
		if commitOffset(byCertificate, "intruder") == nil {
			t.Error("a user without rights commits while the broker is down")
		}
		k.Brokers[0].Start()
	})
	if commitOffset(bySASL, "intruder") == nil {
		t.Error("a user without rights commits after the restart")
	}
	k.checkRightsApply(t, n, gatewayIdentities)
}
