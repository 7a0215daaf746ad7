//go:build kafka && full

package survival

import (
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

var layouts = map[string]layout{
	"gateways": gateways, "shared-address": sharedAddress, "sidecars": sidecars, "coordinator-brokers": coordinatorBrokers, "sasl": securedGateways,
}

func kafkaAlone(s *workload) {
	settings := brokerSettings()
	settings["transaction.partition.verification.enable"] = "true"
	s.Site = rig.NewSite(rig.StartBrokers(s.t, 3, settings), nil)
}

// passingGateways leave the applications' groups and transactional ids to the brokers.
func passingGateways(s *workload) {
	s.Site = rig.NewSite(rig.StartBrokers(s.t, 3, brokerSettings()), nil)
	const apps = ".*[.](classic|consumer|copy)"
	s.form(rig.NewQuorum(s.Broker(), rig.Settings{"broker.groups": apps, "broker.transactional.ids": apps, "offsets.topic.num.partitions": "1"}))
}

func sidecars(s *workload) {
	s.Site = rig.NewSite(rig.NewBrokers(s.t, 3, brokerSettings()), nil)
	quorum := rig.NewSidecars(s.Brokers, kcoordSettings())
	s.Brokers.Start()
	s.form(quorum)
	s.hasSidecars = true
}

// coordinatorBrokers sets no cordon, because Kafka would then refuse a new order of the replicas.
func coordinatorBrokers(s *workload) {
	s.Site = rig.NewSplit(s.t, 1, 3, brokerSettings(), kcoordSettings())
	s.Brokers.Start()
	s.PlaceTopics()
	s.StartKcoord()
	s.AwaitLayout()
	s.hasSidecars = true
}

func securedGateways(s *workload) {
	secured := rig.NewSecured(s.t, 3, brokerSettings())
	for _, b := range secured.Brokers {
		b.Client = b.Listeners()["CLIENT"]
	}
	secured.Start()
	secured.GrantDefaults(s.t)
	secured.Grant(s.t, "kcoord", rig.OnGroup("*", kmsg.ACLOperationAll), rig.OnTransaction("*", kmsg.ACLOperationAll),
		rig.OnCluster(kmsg.ACLOperationDescribeConfigs))
	s.Site = rig.NewSite(secured.Brokers, nil)
	certificate, err := tls.LoadX509KeyPair(rig.SecuredFile("kcoord.pem"), rig.SecuredFile("kcoord.pem"))
	rig.Check(s.t, err)
	quorum := rig.NewQuorum(s.Broker(), kcoordSettings())
	for _, n := range quorum.Nodes {
		delete(n.Settings, "listen")
		maps.Copy(n.Settings, rig.Settings{
			"listeners": "SASL_PLAINTEXT://" + string(n.Address), "upstream.security.protocol": "SASL_PLAINTEXT",
			"upstream.sasl.mechanism": "PLAIN", "upstream.sasl.username": "kcoord", "upstream.sasl.password": "kcoord",
			"quorum.ssl.keystore.location": rig.SecuredFile("kcoord.pem"), "quorum.ssl.truststore.location": rig.SecuredFile("ca.crt"),
		})
		n.QuorumTLS = &tls.Config{Certificates: []tls.Certificate{certificate}, InsecureSkipVerify: true}
	}
	s.form(quorum)
	s.user = "alice"
}

func sharedAddress(s *workload) {
	s.Site = rig.NewSite(rig.StartBrokers(s.t, 3, brokerSettings()), nil)
	quorum := rig.NewQuorum(s.Broker(), kcoordSettings())
	ports := map[string][]string{} // by broker
	for _, n := range quorum.Nodes {
		for entry := range strings.SplitSeq(n.Settings["gateway.listen"], ",") {
			broker, address, _ := strings.Cut(entry, "=")
			ports[broker] = append(ports[broker], address)
		}
	}
	var shared []string
	for broker, addresses := range ports {
		shared = append(shared, fmt.Sprint(broker, "=", s.balance(addresses)))
	}
	for _, n := range quorum.Nodes {
		n.Settings["gateway.advertise"] = strings.Join(shared, ",")
	}
	s.form(quorum)
	s.Proxies = []string{s.balance(quorum.Seeds())}
}

// balance starts a TCP load balancer without health checks, and returns its address.
func (s *workload) balance(targets []string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	rig.Check(s.t, err)
	s.t.Cleanup(func() { l.Close() })
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go forward(client.(*net.TCPConn), targets)
		}
	}()
	return l.Addr().String()
}

// forward connects a client to any target that accepts. Otherwise it resets the connection.
func forward(client *net.TCPConn, targets []string) {
	defer client.Close()
	for _, i := range rand.Perm(len(targets)) {
		target, err := net.Dial("tcp", targets[i])
		if err != nil {
			continue
		}
		go func() {
			io.Copy(target, client)
			target.Close()
		}()
		if _, err := io.Copy(client, target); err == nil {
			return
		}
		break
	}
	client.SetLinger(0)
}
