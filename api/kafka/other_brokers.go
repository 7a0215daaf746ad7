package kafka

import (
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/internal/net/recvbuf"
)

// Brokers reach each other through their sidecars, often on a listener that clients use too. A sidecar recognizes brokers by their
// client ids. Any client can choose such an id, so the id alone gives only two advantages: the connection skips the dialQueue,
// and closes later at a shutdown.
//
// Brokers also have their own connections, memory and receive buffers, so that clients cannot stop the replication. A connection
// gets those only if it has the right CLUSTER_ACTION too.

// peer is the kind of process at the other end of a connection. The order matters: a request of one kind may have to wait for
// requests of the later kinds.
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

// notePeer sets the kind of peer from the first request. It skips login requests without a client id.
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

// mayBeBroker reports whether a connection to a sidecar looks like a broker's. It does if it has a broker's client id, or if it
// uses SASL and has sent no client id yet.
func (c *conn) mayBeBroker() bool {
	return c.srv.o.Layout != nil && (c.peer() > peerClient || c.peer() == peerUnknown && c.session != nil)
}

// checkIsBroker reports whether the connection may use the brokers' resources. It may ask the broker, so only the connection's
// reader may call it.
func (c *conn) checkIsBroker() (bool, error) {
	if c.isProvenBroker.Load() || !c.mayBeBroker() || c.isStranger() {
		return c.isProvenBroker.Load(), nil
	}
	isBroker, err := c.mayActAsBroker()
	c.isProvenBroker.Store(isBroker)
	return isBroker, err
}

// useBrokersBuffers gives the connection the brokers' receive buffers, if it may use them. After an error, it can still use those
// of the clients.
func (c *directConn) useBrokersBuffers() {
	if isBroker, _ := c.checkIsBroker(); isBroker && c.broker != nil {
		c.broker.MoveBuffer(c.receiveBuffers())
	}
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
func (c *directConn) receiveBuffers() *recvbuf.Budget {
	if c.isProvenBroker.Load() {
		return c.srv.brokersBuffers
	}
	return c.srv.buffers
}

// takeSpare admits a connection beyond the limits for clients, because it may come from a broker. If no spare place is free,
// takeSpare closes the oldest spare connection that is not a proven broker. REQUIRES mu.
func (s *Server) takeSpare(c *directConn) bool {
	if is := c.port.listener.IsForReplication; is == nil || !is() {
		return false
	}
	if len(s.spare) >= s.o.SpareConnections {
		i := slices.IndexFunc(s.spare, func(other *directConn) bool { return !other.isProvenBroker.Load() })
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

// moveToSpare gives a spare place to a connection that may come from a broker. It is called if the connection needs a socket to
// kcoord's own broker, and the clients' sockets are used up.
func (c *directConn) moveToSpare() bool {
	s := c.srv
	s.mu.Lock()
	defer s.mu.Unlock()
	if !c.mayBeBroker() || !s.takeSpare(c) {
		return false
	}
	s.giveSockets(c)
	return true
}

// checkSpare returns errLimit if a client has taken a spare place. It allows login requests, because kcoord can recognize a broker
// only after the login.
func (c *directConn) checkSpare(h *wire.Header) error {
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

// drainInOrder drains the clients first, then the brokers, and then the followers. The reason is that a Produce with acks=all needs
// the followers to fetch, and may need a broker to verify its transaction. drainInOrder stops waiting when stop is closed.
func (s *Server) drainInOrder(stop <-chan struct{}) {
	var byPeer [peerReplica + 1][]*conn
	for _, c := range s.allConns() {
		p := max(c.peer(), peerClient)
		byPeer[p] = append(byPeer[p], c)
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
