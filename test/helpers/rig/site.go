package rig

import (
	"slices"

	"github.com/kcoord/kcoord/test/helpers/txnworker"
)

// Site is a cluster of brokers with its kcoords, in any layout.
type Site struct {
	Brokers Brokers
	// Data has the replicas of ordinary topics, and Coordinators those of the internal topics. Both are all brokers,
	// unless the site has coordinator brokers.
	Data, Coordinators Brokers
	// Kcoord is nil if the rig runs no kcoord. Sidecars have the order of Coordinators.
	Kcoord *Cluster
	// Proxies has the addresses of proxies or load balancers, if clients bootstrap through them.
	Proxies []string
	// Replication has each broker's listener for the other brokers. Only NewSplit sets it.
	Replication map[*Broker]*Listener
}

// NewSite returns a site without coordinator brokers. It starts nothing, and kcoord may be nil.
func NewSite(brokers Brokers, kcoord *Cluster) *Site {
	return &Site{Brokers: brokers, Data: brokers, Coordinators: brokers, Kcoord: kcoord}
}

// Broker returns the first broker, which is a data broker and the controller.
func (s *Site) Broker() *Broker { return s.Brokers[0] }

// Node returns the first kcoord.
func (s *Site) Node() *Node { return s.Kcoord.Nodes[0] }

// SidecarOf returns the sidecar of one of the Coordinators.
func (s *Site) SidecarOf(b *Broker) *Node { return s.Kcoord.Nodes[slices.Index(s.Coordinators, b)] }

// BrokerOf returns the broker of a sidecar.
func (s *Site) BrokerOf(n *Node) *Broker { return s.Coordinators[slices.Index(s.Kcoord.Nodes, n)] }

// Start starts the brokers that do not run, and then the kcoords if the site has any.
func (s *Site) Start() {
	s.Brokers.Start()
	if s.Kcoord != nil {
		s.StartKcoord()
	}
}

// StartKcoord starts the kcoords for the first time, and waits until they are ready.
func (s *Site) StartKcoord() {
	if len(s.Kcoord.Nodes) > 1 {
		s.Kcoord.Form()
	}
	s.Kcoord.Start()
}

// Bootstrap returns the addresses for clients. With coordinator brokers, clients know only the data brokers.
func (s *Site) Bootstrap() (addresses []string) {
	if len(s.Proxies) > 0 {
		return s.Proxies
	}
	hasCoordinatorBrokers := len(s.Data) < len(s.Brokers)
	if s.Kcoord != nil && !hasCoordinatorBrokers {
		return s.Kcoord.Seeds()
	}
	for _, b := range s.Data {
		addresses = append(addresses, b.Client.Advertised)
	}
	return addresses
}

// Topic returns a topic whose methods bypass kcoord.
func (s *Site) Topic(name string, partitions int32) txnworker.Topic {
	return txnworker.Topic{Broker: string(s.Broker().Direct), Name: name, Partitions: partitions}
}

// CreateTopic creates a topic with a replica on each data broker. Broker 1 leads partition 0.
func (s *Site) CreateTopic(t T, name string, partitions int32) txnworker.Topic {
	t.Helper()
	topic := s.Topic(name, partitions)
	Retry(t, "the topic "+name, func() error { return topic.Create(t.Context(), int32(len(s.Data))) })
	return topic
}
