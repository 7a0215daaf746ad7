package kafka

import (
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/internal/net/recvbuf"
)

// Brokers reach each other through their sidecars, often on a listener that clients use too. A sidecar recognizes them by their
// client ids. Any client can choose such an id, so the id alone decides only about speed: who waits at a shutdown and in the
// dialQueue, and whose receive buffers may grow.
//
// Brokers also have connections and memory of their own, so that clients cannot stop the replication. To use those, a connection
// must have the right CLUSTER_ACTION too.

// peer is the kind of process at the other end of a connection. A pending request of one kind may need the later kinds.
type peer int32

const (
	peerUnknown peer = iota // has sent no client id yet; brokers send none during a SASL login
	peerClient
	peerBroker  // verifies transactions, writes markers or share state, or talks to a controller with ZooKeeper
	peerReplica // fetches records for a follower
)

var (
	replicaID = regexp.MustCompile(`^broker-\d+-fetcher-\d+$`)
	brokerID  = regexp.MustCompile(`^(?:\d+|broker-\d+-txn-marker-sender|(?:AddPartitionsManager|Persister|ShareGroupDLQManager|NetworkPartitionMetadataClient)-client-\d+)$`)
)

// peerOf returns the kind of process that uses a client id.
func peerOf(clientID []byte) peer {
	switch {
	case replicaID.Match(clientID):
		return peerReplica
	case brokerID.Match(clientID):
		return peerBroker
	}
	return peerClient
}

// notePeer learns the kind of peer from the first request that has a client id, or is no part of a login.
func (c *conn) notePeer(h *wire.Header) error {
	if c.peer() != peerUnknown {
		return nil
	}
	b, err := c.in.Peek(h.Size)
	if err != nil {
		return err
	}
	if id := b[wire.MinHeaderSize:]; len(id) > 0 || !isOfLogin(h) {
		c.peerKind.Store(int32(peerOf(id)))
	}
	return nil
}

func (c *conn) peer() peer { return peer(c.peerKind.Load()) }

func isOfLogin(h *wire.Header) bool {
	return h.Key == kmsg.ApiVersions.Int16() || saslAPIs[kmsg.Key(h.Key)] != nil
}

// mayBeBroker reports whether a sidecar's connection has a broker's client id, or logs in without one as a broker does.
func (c *conn) mayBeBroker() bool {
	return c.srv.o.Layout != nil && (c.peer() > peerClient || c.peer() == peerUnknown && c.session != nil)
}

// checkIsBroker reports whether the connection may use the brokers' resources. Only the reader may call it.
func (c *conn) checkIsBroker() (bool, error) {
	if c.isProvenBroker.Load() || !c.mayBeBroker() || c.isStranger() {
		return c.isProvenBroker.Load(), nil
	}
	isBroker, err := c.mayActAsBroker()
	c.isProvenBroker.Store(isBroker)
	return isBroker, err
}

// reserveMemory is like memory.reserve, but chooses between the memory of clients and that of brokers.
func (c *conn) reserveMemory(elements int) (release func(), err error) {
	m := &c.srv.memory
	if elements > freeElements {
		if isBroker, _ := c.checkIsBroker(); isBroker { // after an error, the request can still use the clients' memory
			m = &c.srv.brokersMemory
		}
	}
	return m.reserve(c.Context(), elements)
}

// receiveBuffers returns the budget for this connection's socket to the broker. Brokers have their own, so that clients cannot
// slow down the replication.
func (c *conn) receiveBuffers() *recvbuf.Budget {
	if c.mayBeBroker() {
		return c.srv.brokersBuffers
	}
	return c.srv.buffers
}

// takeSpare admits a connection beyond the limits for clients, because it may be a broker's. If all spare places are taken, the
// oldest connection that has not proven to be a broker's is closed. REQUIRES mu.
func (s *Server) takeSpare(c *conn) bool {
	if is := c.port.listener.IsForReplication; is == nil || !is() {
		return false
	}
	if len(s.spare) >= s.o.SpareConnections {
		i := slices.IndexFunc(s.spare, func(other *conn) bool { return !other.isProvenBroker.Load() })
		if i < 0 {
			return false
		}
		go s.spare[i].close(errLimit) // closing a TLS connection can block
		s.spare = slices.Delete(s.spare, i, i+1)
	}
	s.spare, c.isSpare = append(s.spare, c), true
	s.m.connected()
	return true
}

// moveToSpare gives a spare place to a broker that has got the last socket for clients, and needs a second one.
func (c *conn) moveToSpare() bool {
	s := c.srv
	s.mu.Lock()
	defer s.mu.Unlock()
	if !c.mayBeBroker() || !s.takeSpare(c) {
		return false
	}
	s.giveSockets(c)
	return true
}

// checkSpare returns errLimit if a connection has a spare place, but is not a broker's. It allows the requests of a login.
func (c *conn) checkSpare(h *wire.Header) error {
	if !c.isSpare || c.isProvenBroker.Load() {
		return nil
	}
	if c.mayBeBroker() && isOfLogin(h) {
		return nil
	}
	if isBroker, err := c.checkIsBroker(); isBroker || err != nil {
		return err
	}
	return errLimit
}

// drainInOrder drains the connections of one kind of peer after the other, and stops waiting when stop is closed. A Produce with
// acks=all is answered only while the followers can fetch, and while the broker can verify its transaction.
func (s *Server) drainInOrder(stop <-chan struct{}) {
	var byPeer [peerReplica + 1][]*conn
	for _, c := range s.connections() {
		kind := max(c.peer(), peerClient)
		byPeer[kind] = append(byPeer[kind], c)
	}
	for _, conns := range byPeer {
		for _, c := range conns {
			c.drain()
		}
		for _, c := range conns {
			select {
			case <-c.done:
			case <-stop:
			}
		}
	}
}
