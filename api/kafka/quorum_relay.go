package kafka

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// isForLeader reports whether a follower passes a request on to the leader. Clients send these requests to any broker,
// without FindCoordinator, so they would not recover from NOT_COORDINATOR.
func (k *call) isForLeader() bool {
	switch kmsg.Key(k.api.key) {
	case kmsg.OffsetCommit, kmsg.OffsetFetch:
		return k.version == 0 // Kafka kept these offsets in ZooKeeper
	case kmsg.ListGroups, kmsg.ListTransactions:
		return !k.c.srv.hasLeaderAtOtherBroker()
	case kmsg.UpdateFeatures:
		return true
	default:
		return false
	}
}

// relayToLeader completes a call with the leader's response, if the request is for the leader and the leader answers.
// It reports whether it has completed the call.
func (k *call) relayToLeader(frame []byte) bool {
	c := k.c
	if c.role == nil || c.role.Leader == nil || !k.isForLeader() {
		return false
	}
	answer, err := c.role.Leader.Answer(c.context(), c.remote, frame)
	resp := kmsg.ResponseForKey(k.api.key)
	resp.SetVersion(k.version)
	header := 4
	if resp.IsFlexible() {
		header++ // kcoord's response headers have no tags
	}
	if err != nil || len(answer) < header || resp.ReadFrom(answer[header:]) != nil {
		return false
	}
	k.completeWith(resp)
	return true
}

// Answer handles a request that a follower got from the client at host:port. The frames have no length prefix.
func (s *Server) Answer(ctx context.Context, role *Role, client string, frame []byte) ([]byte, error) {
	from, err := netip.ParseAddrPort(client)
	if err != nil {
		return nil, fmt.Errorf("kafka: the client of a relayed request: %w", err)
	}
	near, far := net.Pipe()
	defer near.Close()
	defer context.AfterFunc(ctx, func() { near.Close() })()
	c := newConn(s, relayedConn{far, net.TCPAddrFromAddrPort(from)}, &port{listener: &Listener{}, node: -1})
	c.role, c.isRelayed = role, true
	s.start(c)
	if _, err := near.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...)); err != nil {
		return nil, err
	}
	var size uint32
	if err := binary.Read(near, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	answer := make([]byte, size)
	_, err = io.ReadFull(near, answer)
	return answer, err
}

// relayedConn has the address of a follower's client, for the audit log.
type relayedConn struct {
	net.Conn
	client net.Addr
}

func (r relayedConn) RemoteAddr() net.Addr { return r.client }
