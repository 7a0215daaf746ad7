package kafka

import "github.com/kcoord/kcoord/api/kafka/proxy"

// firstGatewayID is the node id under which clients see node 0 of a quorum of gateways.
const firstGatewayID = 1_000_000_000

// The made-up node ids of brokers (see aliasID) come right after the range of the voters' ids. kcoord and other programs
// therefore treat a made-up id as that of a voter.
const firstAliasID, aliasIDs = firstGatewayID + 50_000_000, 20_000_000

// asBroker returns a gateway as a broker without partitions. Its id stays below MaxInt32/2, because Java's consumer derives the
// ids of its connections to coordinators by counting down from MaxInt32.
func (p Peer) asBroker() proxy.ExtraBroker {
	return proxy.ExtraBroker{ID: firstGatewayID + p.Node%50_000_000, Address: p.Address}
}

// leaderAddress returns where clients find the leader.
func (c *directConn) leaderAddress() (nodeAddress, bool) {
	leader, ok := c.leader()
	id := leader.Broker
	if c.port.listener.Gateway != nil {
		id = leader.asBroker().ID
	}
	return nodeAddress{id, leader.Address.Host, int32(leader.Address.Port)}, ok && id >= 0
}

// extraBrokers returns the gateways that Metadata and DescribeCluster list in addition to the brokers. Many clients look up the
// coordinator's address in that list. It includes all running voters, so that no node id disappears when the leader changes.
func (c *directConn) extraBrokers() (extra []proxy.ExtraBroker) {
	q := c.srv.o.Quorum
	if q == nil || c.port.listener.Gateway == nil {
		return nil
	}
	leader, hasLeader := c.leader()
	if hasLeader {
		extra = append(extra, leader.asBroker())
	}
	if q.AgreesOnAddresses() || c.workarounds.ShouldListStandbys() {
		for _, p := range q.Standbys() {
			if p, ok := p.on(c.port.listener); ok && (!hasLeader || p.Node != leader.Node) {
				extra = append(extra, p.asBroker())
			}
		}
	}
	if hasLeader {
		extra = append(extra, c.aliases(leader)...)
	}
	return extra
}
