//go:build kafka

package exactlyonce

import (
	"strconv"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/lateproxy"
	"github.com/kcoord/kcoord/test/helpers/rig"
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

// proxied is a site with proxies on both sides of kcoord.
type proxied struct {
	*rig.Site
	t      *testing.T
	fronts []*lateproxy.Proxy // from the clients to kcoord; the first one leads to broker 1
	backs  []*lateproxy.Proxy // from kcoord to each broker
}

// layout returns a site's nodes, and starts its proxies.
type layout func(*proxied) []*rig.Node

// startProxied starts kcoord and the proxies for the rest of the test. The brokers can outlast the site.
func startProxied(t *testing.T, brokers rig.Brokers, newNodes layout) *proxied {
	s := &proxied{Site: rig.NewSite(brokers, nil), t: t}
	nodes := newNodes(s)
	for _, n := range nodes {
		matchWorkers(n)
	}
	for _, front := range s.fronts {
		s.Proxies = append(s.Proxies, front.Addr())
	}
	s.Kcoord = rig.ClusterOf(nodes...)
	s.StartKcoord()
	return s
}

// matchWorkers gives consumer groups the timeouts of the classic workers.
func matchWorkers(n *rig.Node) {
	n.Settings = n.Settings.WithHeartbeats(time.Second / 2).WithSessions(6 * time.Second)
	n.Settings["group.initial.rebalance.delay.ms"] = "0"
}

// sidecars is the layout with a sidecar for each broker.
func sidecars(s *proxied) (nodes []*rig.Node) {
	for _, b := range s.Brokers {
		back := lateproxy.StartAt(s.t, freeport.Address(), b.Client.Address)
		n := rig.NewNode(s.t, rig.Settings{"upstream": back.Addr(), "advertise": b.Client.Advertised})
		s.fronts = append(s.fronts, lateproxy.StartAt(s.t, b.Client.Advertised, string(n.Address)))
		s.backs, nodes = append(s.backs, back), append(nodes, n)
	}
	return nodes
}

// front returns the address for clients of broker 1.
func (s *proxied) front() rig.Address { return rig.Address(s.fronts[0].Addr()) }
