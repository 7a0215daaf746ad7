//go:build kafka && full

package securitytest

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestCoordinatorBrokers lets the brokers log in to each other through the sidecars, which also serve the clients.
func TestCoordinatorBrokers(t *testing.T) {
	for name, between := range map[string]rig.Settings{
		"SASL between brokers": {
			"inter.broker.listener.name": "SECURE", "sasl.mechanism.inter.broker.protocol": "OAUTHBEARER", // as the user admin
		},
		"mutual TLS between brokers": {"inter.broker.listener.name": "TLS", "super.users": "User:admin;User:ANONYMOUS;User:server"},
	} {
		t.Run(name, func(t *testing.T) {
			k, data, nodes := startCoordinatorBrokers(t, between)
			identities := []identity{withSCRAM.on("SECURE"), withCertificate}
			w := workload{cluster: k, libraries: []library{java(t), librdkafka(t), franz}, identities: identities}
			rig.Check(t, w.run(t, data))
			w = workload{cluster: k, libraries: []library{franz}, identities: identities, protocol: rig.Consumer, hasCopies: true}
			rig.Check(t, w.run(t, data))

			leader := nodes[awaitLeader(t, nodes)]
			k.transactAround(t, data, identities, leader.CrashAndRestart)
			for _, n := range nodes {
				k.checkRightsApply(t, n, identities)
			}
		})
	}
}

// startCoordinatorBrokers starts a data broker and two coordinator brokers. The result data has the addresses of the data
// broker, and the admin API of a sidecar.
func startCoordinatorBrokers(t *testing.T, settings rig.Settings) (k *cluster, data *node, nodes []*node) {
	k = newCluster(t, 3, rig.Merge(settings, rig.Settings{"transaction.partition.verification.enable": "true", "broker.session.timeout.ms": "60000"}))
	split := &rig.Site{Brokers: k.Brokers, Data: k.Brokers[:1], Coordinators: k.Brokers[1:]}
	for _, b := range split.Coordinators {
		b.Listeners()["SECURE"].Advertised, b.Listeners()["TLS"].Advertised = freeport.Address(), freeport.Address()
	}
	k.start(t)
	k.Grant(t, "kcoord", moveRights...)
	nodes = startQuorum(t, split.Coordinators, func(b *rig.Broker) rig.Settings {
		at := addresses{"SECURE": b.Listeners()["SECURE"].Advertised, "TLS": b.Listeners()["TLS"].Advertised}
		return rig.Merge(account(addressesOf(b), withSCRAM.on("SECURE").as("kcoord")), listeners(addressesOf(b), at))
	})
	placeTopics(t, k, nodes[0])
	split.Cordon() // waits until the controller knows the cordons
	for _, n := range nodes {
		rig.Await(t, n.String()+" to recognize the layout", n.HasDataBrokers)
	}
	return k, &node{Node: nodes[0].Node, at: k.at}, nodes
}

// placeTopics runs that command as an operator with just the rights that its error names.
func placeTopics(t *testing.T, k *cluster, n *node) {
	command := n.WithSettings("place-topics", "--yes")
	k.Grant(t, "kcoord", rig.OnCluster(kmsg.ACLOperationDescribeConfigs))
	n.AwaitReady()
	out, _ := rig.Run(t, command...)
	rig.Expect(t, out, "use --command-config FILE with an account that has Alter and AlterConfigs")

	operator := unique("operator")
	k.Grant(t, operator, rig.OnCluster(kmsg.ACLOperationAlter), rig.OnCluster(kmsg.ACLOperationAlterConfigs))
	for _, topic := range []string{"__consumer_offsets", "__transaction_state"} {
		k.Grant(t, operator, rig.OnTopic(topic, kmsg.ACLOperationCreate), rig.OnTopic(topic, kmsg.ACLOperationDescribe), rig.OnTopic(topic, kmsg.ACLOperationAlterConfigs))
	}
	command = append(command, "--command-config", rig.WriteProperties(t, rig.Settings{
		"security.protocol": "SASL_SSL", "ssl.truststore.location": rig.SecuredFile("ca.crt"), "sasl.mechanism": "OAUTHBEARER",
		"sasl.jaas.config": `OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="` + operator + `";`,
	}))
	_, err := rig.Run(t, command...)
	rig.Check(t, err)
}
