//go:build kafka

package exactlyonce

import (
	"strconv"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/lateproxy"
	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/txnworker"
)

// newBrokers returns brokers that are not started. They advertise addresses on which a site's proxies listen.
func newBrokers(t *testing.T, count int) rig.Brokers {
	brokers := rig.NewBrokers(t, count, brokerSettings(count))
	for _, b := range brokers {
		b.Client.Advertised = freeport.Address()
	}
	return brokers
}

func brokerSettings(count int) rig.Settings {
	return rig.Settings{
		"min.insync.replicas": strconv.Itoa(min(count, 2)), "replica.lag.time.max.ms": "5000",
		"broker.session.timeout.ms": "6000", "broker.heartbeat.interval.ms": "500", "auto.create.topics.enable": "false",
	}
}

// site is kcoord in front of brokers, with proxies on both sides.
type site struct {
	t       *testing.T
	brokers rig.Brokers
	kcoord  *rig.Cluster
	fronts  []*lateproxy.Proxy // from the clients to kcoord; the first one leads to broker 1
	backs   []*lateproxy.Proxy // from kcoord to each broker

	bootstrap []string
}

// layout returns a site's nodes, and starts its proxies.
type layout func(*site) []*rig.Node

// startSite starts kcoord and the proxies for the rest of the test. The brokers can outlast the site.
func startSite(t *testing.T, brokers rig.Brokers, newNodes layout) *site {
	s := &site{t: t, brokers: brokers}
	nodes := newNodes(s)
	for _, n := range nodes {
		matchWorkers(n)
	}
	for _, front := range s.fronts {
		s.bootstrap = append(s.bootstrap, front.Addr())
	}
	if len(nodes) == 1 {
		s.kcoord = rig.Alone(nodes[0])
		s.kcoord.Start()
	} else {
		s.kcoord = rig.QuorumOf(nodes...)
		s.kcoord.Form()
	}
	return s
}

// matchWorkers gives consumer groups the timeouts of the classic workers.
func matchWorkers(n *rig.Node) {
	n.Settings = n.Settings.WithHeartbeats(time.Second / 2).WithSessions(6 * time.Second)
	n.Settings["group.initial.rebalance.delay.ms"] = "0"
}

// sidecars is the layout with a sidecar for each broker.
func sidecars(s *site) (nodes []*rig.Node) {
	for _, b := range s.brokers {
		back := lateproxy.StartAt(s.t, freeport.Address(), b.Client.Address)
		n := rig.NewNode(s.t, rig.Settings{"upstream": back.Addr(), "advertise": b.Client.Advertised})
		s.fronts = append(s.fronts, lateproxy.StartAt(s.t, b.Client.Advertised, string(n.Address)))
		s.backs, nodes = append(s.backs, back), append(nodes, n)
	}
	return nodes
}

// front returns the address for clients of broker 1.
func (s *site) front() rig.Address { return rig.Address(s.fronts[0].Addr()) }

// createTopic creates a topic with a replica on each of the first brokers. Broker 1 leads partition 0.
func (s *site) createTopic(name string, partitions int32, replicas int) txnworker.Topic {
	s.t.Helper()
	topic := txnworker.Topic{Broker: string(s.brokers[0].Direct), Name: name, Partitions: partitions}
	rig.Retry(s.t, "the topic "+name, func() error { return topic.Create(s.t.Context(), int32(replicas)) })
	return topic
}
