package rig

import (
	"os"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/test/helpers/freeport"
)

// Verification is the setting with which brokers verify the partitions of transactions.
const Verification = "transaction.partition.verification.enable"

// Layout returns the kcoords for a cluster of brokers, and starts nothing. The settings may be nil. Coordinator brokers
// need their own brokers, so NewSplit creates that layout.
type Layout func(Brokers, Settings) *Cluster

// Gateway is the layout with a single gateway.
func Gateway(brokers Brokers, settings Settings) *Cluster {
	return Alone(NewGateway(brokers[0], settings))
}

// Gateways is the layout with a quorum of three gateways.
func Gateways(brokers Brokers, settings Settings) *Cluster { return NewQuorum(brokers[0], settings) }

// Sidecars is the layout with a sidecar for each broker. It can change the brokers' advertised addresses, as NewSidecar does.
// It serves only the clients' listener. If the brokers use that listener too, it turns their verification on.
func Sidecars(brokers Brokers, settings Settings) *Cluster {
	nodes := make([]*Node, len(brokers))
	for i, b := range brokers {
		nodes[i] = NewSidecar(b, settings)
		if b.Settings["inter.broker.listener.name"] == b.Client.Name {
			b.Settings[Verification] = "true"
		}
	}
	return ClusterOf(nodes...)
}

// SharedPorts is the layout of kcoord init, for brokers without security: each sidecar takes all ports of its broker but the
// controller's, and the brokers verify. A sidecar gets the ports when its broker starts after MoveToLoopback.
func SharedPorts(brokers Brokers, settings Settings) *Cluster {
	nodes := make([]*Node, len(brokers))
	for i, b := range brokers {
		b.Settings[Verification] = "true"
		own := Settings{"sidecar.takes.port": "true", "sidecar.broker.user": strconv.Itoa(os.Geteuid())}
		var listeners, protocols []string
		for _, l := range b.listeners {
			if l.Name != "CONTROLLER" {
				l.loopback = freeport.Address()
				own["listener.name."+strings.ToLower(l.Name)+".upstream"] = l.loopback
				listeners, protocols = append(listeners, l.Name+"://"+l.Advertised), append(protocols, l.Name+":"+l.Protocol)
			}
		}
		own["upstream"], own["listeners"], own["listener.security.protocol.map"] = b.Client.loopback, strings.Join(listeners, ","), strings.Join(protocols, ",")
		n := newNode(b.t, "serve", own, settings)
		delete(n.Settings, "listen")
		n.Address, nodes[i] = Address(b.Client.Advertised), n
	}
	return ClusterOf(nodes...)
}

// MoveToLoopback makes a broker of SharedPorts leave its ports at its next start. Broker.Direct then leads through the sidecar.
func (b *Broker) MoveToLoopback() {
	for _, l := range b.listeners {
		if l.loopback != "" {
			l.Address = l.loopback
		}
	}
}

// StartSite starts the brokers that do not run, and kcoords in a layout. It waits until all are ready.
func StartSite(layout Layout, brokers Brokers, settings Settings) *Site {
	s := NewSite(brokers, layout(brokers, settings))
	s.Start()
	return s
}
