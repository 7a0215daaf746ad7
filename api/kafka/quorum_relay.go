package kafka

import (
	"context"
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/internal/peer/relay"
)

// IsForLeader reports whether a follower passes a request on to the leader. Clients send these requests to any broker,
// without FindCoordinator, so they would not recover from NOT_COORDINATOR.
func (c *directConn) IsForLeader(k *call.Call) bool {
	if c.role.Leader == nil {
		return false
	}
	switch k.API.Key {
	case kmsg.OffsetCommit, kmsg.OffsetFetch:
		return k.Version == 0 // Kafka kept the offsets of version 0 in ZooKeeper, so clients send that version to any broker
	case kmsg.ListGroups, kmsg.ListTransactions:
		return !c.leavesListToLeader()
	default:
		return false
	}
}

// RelayToLeader completes a call with the leader's response, if the request is for the leader and the leader answers.
// It reports whether it has completed the call.
//
// The leader cannot ask the broker about the client's rights. So the handler must authorize the request first, and
// filter the response afterwards.
func (c *directConn) RelayToLeader(k *call.Call, req kmsg.Request) bool {
	if !c.IsForLeader(k) {
		return false
	}
	principal := c.principal
	if k.API.Key == kmsg.OffsetCommit {
		principal = c.Sender().Principal // the leader records the committer in the group's history, but cannot ask the broker for the principal
	}
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID(c.clientID)).AppendRequest(nil, req, k.Correlation)
	answer, err := c.role.Leader.Answer(c.Context(), c.remote, principal, frame[4:])
	resp := req.ResponseKind()
	if err != nil || len(answer) < 4 || wire.DecodeResponse(resp, answer[4:]) != nil {
		return false
	}
	k.CompleteWith(resp)
	return true
}

// Answer handles a request that a follower got from the client at host:port. The follower has authorized it. The
// frames have no length prefix.
func (s *Server) Answer(ctx context.Context, role *Role, client, principal string, frame []byte) ([]byte, error) {
	r := relay.Request{
		Conn: s.accepted.Add(1), Client: client, Principal: principal, Broker: -1,
		Frame: append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...),
	}
	c, err := newRelayedConn(s, role, r, withoutBroker)
	if err != nil {
		return nil, err
	}
	c.hasFetched = true // assume that the client has fetched offsets, because the leader has not seen the client's earlier requests
	s.startRelayed(c)
	defer c.Close()
	defer context.AfterFunc(ctx, c.Close)()
	return c.Handle(r)
}

// withoutBroker is the relay.Asker of a single relayed request. The follower has already asked the broker what it needs to know.
func withoutBroker(relay.Question) relay.Answer { return relay.Answer{Failed: true} }

// leavesListToLeader reports whether a follower leaves kcoord's groups or transactional ids out of its response to ListGroups or
// ListTransactions. It does so if the client's Metadata lists the leader as a separate broker. Clients ask every broker, so this
// client gets those names from the leader.
func (c *conn) leavesListToLeader() bool {
	leader, ok := c.leader()
	if c.port.listener.Gateway != nil {
		return ok
	}
	cluster, _ := c.srv.o.Upstream.Cluster()
	return ok && leader.Broker >= 0 && leader.Broker != cluster.NodeID
}
