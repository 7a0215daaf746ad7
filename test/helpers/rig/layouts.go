package rig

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
func Sidecars(brokers Brokers, settings Settings) *Cluster {
	nodes := make([]*Node, len(brokers))
	for i, b := range brokers {
		nodes[i] = NewSidecar(b, settings)
	}
	return ClusterOf(nodes...)
}

// StartSite starts the brokers that do not run, and kcoords in a layout. It waits until all are ready.
func StartSite(layout Layout, brokers Brokers, settings Settings) *Site {
	s := NewSite(brokers, layout(brokers, settings))
	s.Start()
	return s
}
