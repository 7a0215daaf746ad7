//go:build kafka && full

package survival

import (
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

var layouts = map[string]layout{
	"gateways": gateways, "shared-address": sharedAddress, "sidecars": sidecars, "coordinator-brokers": coordinatorBrokers, "sasl": securedGateways,
}

func (start layout) on(network *rig.Network, overrides rig.Settings) layout {
	return func(s *workload) {
		s.network, s.overrides = network, overrides
		start(s)
	}
}

func kafkaAlone(s *workload) {
	settings := brokerSettings()
	settings["transaction.partition.verification.enable"] = "true"
	s.prepare(rig.NewSite(rig.NewBrokers(s.t, 3, settings), nil))
	s.Brokers.Start()
}

// passingGateways leave the applications' groups and transactional ids to the brokers.
func passingGateways(s *workload) {
	const apps = ".*[.](classic|consumer|copy)"
	settings := rig.Settings{"broker.groups": apps, "broker.transactional.ids": apps, "offsets.topic.num.partitions": "1"}
	s.prepareGateways(rig.NewBrokers(s.t, 3, brokerSettings()), settings)
	s.Start()
}

func sidecars(s *workload) {
	brokers := rig.NewBrokers(s.t, 3, brokerSettings())
	s.prepare(rig.NewSite(brokers, rig.Sidecars(brokers, kcoordSettings())))
	s.Start()
	s.hasSidecars = true
}

// coordinatorBrokers sets no cordon, because Kafka would then refuse a new order of the replicas.
func coordinatorBrokers(s *workload) {
	s.prepare(rig.NewSplit(s.t, 1, 3, brokerSettings(), kcoordSettings()))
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
	s.prepareGateways(secured.Brokers, kcoordSettings())
	secured.Start()
	secured.GrantDefaults(s.t)
	secured.Grant(s.t, "kcoord", rig.OnGroup("*", kmsg.ACLOperationAll), rig.OnTransaction("*", kmsg.ACLOperationAll),
		rig.OnCluster(kmsg.ACLOperationDescribeConfigs))
	tokens := filepath.Join(s.t.TempDir(), "tokens") // the test reads the metrics from another host
	token, err := rig.Run(s.t, "token", "create", "read", "test", "--file", tokens)
	rig.Check(s.t, err)
	for _, n := range s.Kcoord.Nodes {
		if s.network != nil {
			n.Settings["admin.tokens.file"], n.Token = tokens, strings.TrimSpace(token)
		}
		delete(n.Settings, "listen")
		maps.Copy(n.Settings, rig.Settings{
			"listeners": "SASL_PLAINTEXT://" + string(n.Address), "upstream.security.protocol": "SASL_PLAINTEXT",
			"upstream.sasl.mechanism": "PLAIN", "upstream.sasl.username": "kcoord", "upstream.sasl.password": "kcoord",
		})
	}
	s.Kcoord.Form()
	s.user = "alice"
}

func sharedAddress(s *workload) {
	s.prepareGateways(rig.NewBrokers(s.t, 3, brokerSettings()), kcoordSettings())
	s.Brokers.Start()
	ports := map[string][]string{} // by broker
	for _, n := range s.Kcoord.Nodes {
		for entry := range strings.SplitSeq(n.Settings["gateway.listen"], ",") {
			broker, address, _ := strings.Cut(entry, "=")
			ports[broker] = append(ports[broker], address)
		}
	}
	var shared []string
	for broker, addresses := range ports {
		shared = append(shared, fmt.Sprint(broker, "=", s.balance(addresses)))
	}
	for _, n := range s.Kcoord.Nodes {
		n.Settings["gateway.advertise"] = strings.Join(shared, ",")
	}
	s.Kcoord.Form()
	s.Proxies = []string{s.balance(s.Kcoord.Seeds())}
}

// balance starts a TCP load balancer without health checks on the router, and returns its address.
func (s *workload) balance(targets []string) string {
	l, err := net.Listen("tcp", rig.Router+":0")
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

// forward connects a client to any target that accepts within a second. Otherwise it resets the connection.
func forward(client *net.TCPConn, targets []string) {
	defer client.Close()
	for _, i := range rand.Perm(len(targets)) {
		target, err := net.DialTimeout("tcp", targets[i], time.Second)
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
