//go:build kafka && full

package health

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

const limit = 30 * time.Second

var brokerDown = fault{kind: "brokers", text: "This node has no broker", stopsClient: true}

// TestOneBroker begins with a sidecar that its broker does not advertise, and ends with three sidecars.
func TestOneBroker(t *testing.T) {
	b := rig.NewBrokers(t, 1, nil)[0]
	c := rig.QuorumOf(rig.NewSidecar(b, nil), rig.NewSidecar(b, rig.Settings{"listen": freeport.Address()}), rig.NewSidecar(b, rig.Settings{"listen": freeport.Address()}))
	first, sidecar := c.Nodes[0], b.Client.Advertised
	advertise := func(address string) {
		b.Stop()
		b.Client.Advertised = address
		b.Start()
	}
	b.Client.Advertised = b.Client.Address
	b.Start()
	first.Format("--standalone")
	first.Start()
	s := &site{t: t, nodes: c.Nodes[:1], topic: b.NewTopic(), client: []kgo.Opt{kgo.SeedBrokers(sidecar)}, limit: limit}
	s.expect(fault{kind: "client-path", text: `Clients bypass kcoord: broker 1 advertises \S+, which leads directly to a broker`})

	advertise(freeport.Address())
	s.expect(fault{kind: "brokers", text: "do not advertise their sidecars: 1", stopsClient: true})
	advertise(sidecar)
	s.awaitHealth()
	b.Kill()
	s.expect(brokerDown)
	b.Start()

	s.nodes = c.Nodes
	for _, n := range c.Nodes[1:] {
		c.Add(n)
	}
	s.expect(fault{kind: "client-path", text: `Clients cannot reach node 2: broker 1 advertises \S+, which leads to node 1`, inCommand: "already advertises a sidecar.*leads to node 1"})
	first.Kill() // another node leads, until the first one is back
	s.expect(silent(first, true))
	first.Start()
	rig.Retry(t, "a commit", s.commit)
}

func TestSidecarsWithSASLAndTLS(t *testing.T) {
	k := rig.NewSecured(t, 3, nil)
	var nodes []*rig.Node
	var seeds []string
	for _, b := range k.Brokers {
		secure := b.Listeners()["SECURE"]
		secure.Advertised = freeport.Address()
		b.Settings["advertised.listeners"] = fmt.Sprintf("SECURE://%s,INTERNAL://%s", secure.Advertised, b.Direct) // clients would bypass kcoord on the others
		n := rig.NewNode(t, rig.Settings{
			"listeners": "SASL_SSL://" + secure.Advertised, "ssl.keystore.type": "PEM", "ssl.keystore.location": rig.SecuredFile("server.pem"),
			"upstream": secure.Address, "upstream.security.protocol": "SASL_SSL",
			"upstream.ssl.truststore.type": "PEM", "upstream.ssl.truststore.location": rig.SecuredFile("ca.crt"),
			"upstream.sasl.mechanism": "SCRAM-SHA-512", "upstream.sasl.username": "kcoord",
		})
		delete(n.Settings, "listen")
		n.Flags = []string{"--properties", rig.WriteProperties(t, rig.Settings{"upstream.sasl.password": "kcoord"})}
		nodes, seeds = append(nodes, n), append(seeds, secure.Advertised)
	}
	k.Start()
	k.GrantDefaults(t)
	k.Grant(t, "kcoord", ownerRights...)
	rig.StartStatic(rig.QuorumOf(nodes...).Nodes)
	s := &site{t: t, nodes: nodes, topic: "orders", limit: limit, client: []kgo.Opt{
		kgo.SeedBrokers(seeds...), kgo.SASL(scram.Auth{User: "alice", Pass: "alice"}.AsSha512Mechanism()), kgo.DialTLSConfig(trusting(t)),
	}}
	k.Brokers[0].CreateTopic(s.topic, 1, 3)
	s.awaitHealth()
	s.restartNodes()
	for i, b := range k.Brokers[1:] { // the first one is the only controller
		isAboutBrokers := func(p problem) bool {
			return p.Kind == "brokers" || strings.Contains(p.Text, "the broker does not respond")
		}
		s.expectQuiet(nodes[i], isAboutBrokers, func() {
			b.Stop()
			b.Start()
			nodes[i+1].AwaitReady()
		})
		s.awaitHealth()
	}

	k.Revoke(t, "kcoord")
	s.topic = "new"
	k.Brokers[0].CreateTopic(s.topic, 1, 3)
	s.expect(fault{kind: "right", text: "account lacks the right Describe on some topics", stopsClient: true})
}

var ownerRights = []rig.Right{
	rig.OnGroup("*", kmsg.ACLOperationAll), rig.OnTransaction("*", kmsg.ACLOperationAll),
	rig.OnCluster(kmsg.ACLOperationDescribe), rig.OnCluster(kmsg.ACLOperationDescribeConfigs),
}

func trusting(t *testing.T) *tls.Config {
	text, err := os.ReadFile(rig.SecuredFile("ca.crt"))
	rig.Check(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(text)
	return &tls.Config{RootCAs: roots}
}

func TestCoordinatorBrokers(t *testing.T) {
	split := rig.NewSplit(t, 1, 3, rig.Settings{"offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3"}, nil)
	for _, n := range split.Kcoord.Nodes { // the rig's direct listener needs attention unless it is the account's
		n.Settings["listener.name.plaintext.upstream"], n.Settings["upstream"] = n.Settings["upstream"], string(split.BrokerOf(n).Direct)
	}
	split.StartSplit()
	s := &site{t: t, nodes: split.Kcoord.Nodes, topic: split.CreateTopic(t, "orders", 1).Name, client: []kgo.Opt{kgo.SeedBrokers(split.Bootstrap()...)}, limit: limit}
	s.awaitHealth()
	s.restartNodes()

	n := split.Kcoord.Others(split.Kcoord.Leader())[0]
	b := split.BrokerOf(n)
	split.Brokers.AwaitPreferredLeaders()
	n.Kill() // nothing stops its broker
	s.expect(silent(n, true))
	s.expect(fault{kind: "client-path", text: fmt.Sprintf("Clients cannot reach broker %d", b.ID), stopsClient: true})
	n.Start()
	s.awaitHealth()

	b.Stop()
	b.Client.Advertised = b.Client.Address
	split.Restart(b)
	s.expect(fault{kind: "client-path", text: fmt.Sprintf("Clients bypass kcoord: broker %d advertises", b.ID)})

	for _, b := range split.Coordinators {
		b.Kill()
	}
	s.expect(brokerDown)
}
