//go:build kafka

package securitytest

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/internal/freeport"
)

// startQuorum starts a kcoord for each broker. The nodes use mutual TLS among each other.
func startQuorum(t *testing.T, settingsFor func(broker) []string) (nodes []*node) {
	var ports, voters []string
	for i, b := range brokers {
		ports = append(ports, freeport.Address())
		voters = append(voters, fmt.Sprint(b.id, "@", ports[i]))
	}
	for i, b := range brokers {
		settings := append(settingsFor(b),
			"data="+t.TempDir(), fmt.Sprint("quorum.node.id=", b.id), "quorum.listen="+ports[i], "quorum.voters="+strings.Join(voters, ","),
			"quorum.fetch.timeout.ms=4000", // a busy machine must not cause an election
			"quorum.ssl.keystore.type=PEM", "quorum.ssl.keystore.location="+file("kcoord.pem"),
			"quorum.ssl.truststore.type=PEM", "quorum.ssl.truststore.location="+file("ca.crt"))
		if out, err := command(t, settings, "storage", "format", "--cluster-id", "AAAAAAAAAAAAAAAAAAAAAg").CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		nodes = append(nodes, start(t, settings...))
	}
	for _, n := range nodes {
		n.awaitReady(t)
	}
	return nodes
}

// awaitLeader returns the index of the leader.
func awaitLeader(t *testing.T, nodes []*node) (leader int) {
	await(t, "an election", func(context.Context) error {
		if leader = slices.IndexFunc(nodes, func(n *node) bool { return n.metric(t, "kcoord_quorum_leader") == 1 }); leader < 0 {
			return errors.New("no node leads")
		}
		return nil
	})
	return leader
}

// transactAround opens a transaction for each identity, and causes a fault. Then it commits these transactions and one
// more for each identity.
func transactAround(t *testing.T, n *node, identities []identity, fault func()) {
	topic, want := unique("output"), map[string]int{}
	createTopics(t, outputPartitions, topic)
	clients := map[string]*kgo.Client{}
	for _, i := range identities {
		id := unique(i.String())
		cl := i.client(t, n.at, append(transactional(id), kgo.UnknownTopicRetries(-1))...)
		must(t, errors.Join(cl.BeginTransaction(), writeToAll(testContext(t), cl, topic, id)))
		clients[id], want[id] = cl, 2*outputPartitions
	}
	fault()
	ctx := testContext(t)
	for id, cl := range clients {
		must(t, cl.EndTransaction(ctx, kgo.TryCommit))
		must(t, errors.Join(cl.BeginTransaction(), writeToAll(ctx, cl, topic, id), cl.EndTransaction(ctx, kgo.TryCommit)))
	}
	awaitCommitted(t, topic, want)
}

// checkRightsApply checks that a node serves alice and refuses a user without rights.
func checkRightsApply(t *testing.T, n *node, identities []identity) {
	createTopics(t, 1, commitTopic)
	for _, i := range identities {
		awaitCommit(t, i.connect(t, n.at), "after-fault", nil)
		if err := commitOffset(i.as("none").connect(t, n.at), "after-fault"); !errors.Is(err, kerr.GroupAuthorizationFailed) {
			t.Errorf("%s: a user without rights got %v", i, err)
		}
	}
}

// TestQuorumOfGateways tells the clients only about a follower. Later it kills the leader.
func TestQuorumOfGateways(t *testing.T) {
	nodes := startQuorum(t, func(broker) []string { return gatewaySettings(t) })
	w := workload{libraries: allLibraries, identities: []identity{withSCRAM.on("SECURE"), withOAuth, withCertificate}}
	w.run(t, nodes[(awaitLeader(t, nodes)+1)%len(nodes)])

	leader := awaitLeader(t, nodes)
	others := slices.Concat(nodes[:leader], nodes[leader+1:])
	transactAround(t, others[0], gatewayIdentities, nodes[leader].Kill)
	checkRightsApply(t, others[awaitLeader(t, others)], gatewayIdentities)
	w.awaitOffsets(t, others[0], 2)
}

// TestQuorumOfSidecars kills the leader, and starts it again after the election. The markers pass through all sidecars.
func TestQuorumOfSidecars(t *testing.T) {
	nodes := startQuorum(t, sidecarSettings)
	w := workload{libraries: allLibraries, identities: sidecarIdentities}
	w.run(t, nodes[(awaitLeader(t, nodes)+1)%len(nodes)])

	leader := awaitLeader(t, nodes)
	others := slices.Concat(nodes[:leader], nodes[leader+1:])
	transactAround(t, others[0], sidecarIdentities, func() {
		nodes[leader].Kill()
		awaitLeader(t, others)
		nodes[leader] = start(t, nodes[leader].settings...)
	})
	checkRightsApply(t, nodes[awaitLeader(t, nodes)], sidecarIdentities)
	w.awaitOffsets(t, others[0], 2)
}

// TestBrokerRestart restarts the only broker. While it is down, clients cannot log in or gain rights.
func TestBrokerRestart(t *testing.T) {
	n, _ := startWithBystander(t)
	control := func(action string) {
		if out, err := exec.Command(sharedFile("kafka/kafka.sh"), action, file("broker1.properties")).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	bySASL, byCertificate := withPlain.as("none").connect(t, n.at), withCertificate.as("none").connect(t, n.at)
	transactAround(t, n, gatewayIdentities, func() {
		control("stop")
		// Clients give up after SASL_AUTHENTICATION_FAILED, but retry after a closed connection.
		if err := withPlain.try(n.at); !isClosed(err) {
			t.Errorf("a login without a broker got %v", err)
		}
		if commitOffset(byCertificate, "intruder") == nil {
			t.Error("a user without rights commits while the broker is down")
		}
		control("start")
	})
	if commitOffset(bySASL, "intruder") == nil {
		t.Error("a user without rights commits after the restart")
	}
	checkRightsApply(t, n, gatewayIdentities)
}
