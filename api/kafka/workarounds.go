package kafka

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/internal/workarounds"
	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/wire"
)

// This file connects the server to package workarounds. It reports events to that package, and carries out the package's
// decisions.

// wakeInterval is how often the server looks for changes of the cluster, and for clients that hang after them.
const wakeInterval = 500 * time.Millisecond

func (s *Server) wakeClients(now time.Time) {
	round := s.workarounds.NoteCluster(now, s.clusterView())
	if !round.MayWake() {
		return
	}
	for _, c := range s.connections() {
		if !c.workarounds.MayBeLibrdkafka() || c.isWoken.Load() || !c.awaitsRequest() {
			continue
		}
		if c.workarounds.ShouldWake(round) || c.isAtOwnPort() && c.workarounds.ShouldRepeatWake(round) {
			c.wake()
		}
	}
}

// wake makes a hanging client close its connection. A full close could lose a record that the client has just sent with acks=0,
// because the client never resends such a record. So on a port that carries records, wake closes only kcoord's sending half, and
// kcoord keeps reading for a while.
func (c *directConn) wake() {
	c.isWoken.Store(true)
	half, canHalfClose := c.nc.(interface{ CloseWrite() error })
	if c.isAtOwnPort() || !canHalfClose || half.CloseWrite() != nil {
		c.close(errWake)
		return
	}
	time.AfterFunc(maxWakeWait, func() { c.close(errWake) })
}

// maxWakeWait is how long wake waits for the client to close a half-closed connection, before it closes the connection itself.
// Some libraries never notice the half-close, because they do not read from an idle connection.
const maxWakeWait = 10 * time.Second

func (s *Server) clusterView() (view workarounds.Cluster) {
	ids := slices.Clone(s.o.Upstream.Live())
	if q := s.o.Quorum; q != nil {
		role := q.Role()
		view.Role, view.LacksLeader = role, role.Node == nil && role.Leader == nil
		leader, hasLeader := q.Leader()
		if hasLeader {
			ids = append(ids, leader.asBroker().ID)
		}
		listsOnlyLeader := s.isGateway.Load() && !q.AgreesOnAddresses()
		for _, p := range q.Standbys() {
			ids = append(ids, p.asBroker().ID)
			if leads := hasLeader && p.Node == leader.Node; listsOnlyLeader && !leads {
				view.Unlisted = append(view.Unlisted, p.asBroker().ID)
			}
		}
	}
	slices.Sort(ids)
	view.Brokers = slices.Compact(ids)
	return view
}

// isAtOwnPort reports whether the client has connected to a gateway's own port. Each of the gateway's other ports stands for one
// broker.
func (c *directConn) isAtOwnPort() bool { return c.port.listener.Gateway != nil && c.port.node < 0 }

// lacksBroker reports whether the client cannot reach a broker. A Metadata request would then end the client's connection. A
// failure of kcoord's own requests is not proof enough, because kcoord's account may fail while clients work. So lacksBroker also
// tries to open the client's connection to the broker.
func (c *directConn) lacksBroker() bool {
	return c.srv.o.Upstream.Down() != nil && c.ConnectToBroker() != nil
}

// awaitsRequest reports whether the connection is open, and has no request in flight.
func (c *directConn) awaitsRequest() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.closeErr == nil && len(c.calls) == 0
}

// noteBody tells package workarounds about an AddOffsetsToTxn. It decodes the request itself, because a follower relays the
// request without running its handler.
func (c *directConn) noteBody(k *slot, body []byte) {
	if k.API.Key != kmsg.AddOffsetsToTxn || !c.workarounds.MayBeLibrdkafka() {
		return
	}
	if req := (&kmsg.AddOffsetsToTxnRequest{Version: k.Version}); wire.DecodeRequest(req, body) == nil {
		c.workarounds.NoteAddOffsets(req.TransactionalID)
	}
}

func (c *directConn) noteResponse(k *slot) {
	c.workarounds.NoteResponse(k.API.Key)
	if k.API.Key == kmsg.AddOffsetsToTxn {
		c.workarounds.NoteOffsetsAdded(time.Now())
	}
}

// helpWithNewAddress returns the broker's FindCoordinator result, or a replacement that makes the client forget its coordinator's
// old address. This is needed only in a quorum of gateways, where a broker can move to another gateway and so get a new address.
func (c *directConn) helpWithNewAddress(k *call.Call, f foundCoordinator, isOfGroup bool) foundCoordinator {
	gateway := c.port.listener.Gateway
	if c.srv.o.Quorum == nil || gateway == nil || f.ErrorCode != 0 {
		return f
	}
	now, l := time.Now(), workarounds.Lookup{Key: strings.Clone(f.Key), Node: f.NodeID, Host: f.Host, Port: f.Port, IsOfGroup: isOfGroup}
	switch {
	case c.workarounds.ShouldNameAlias(now, c.host, l, gateway.MovedAt(f.NodeID)):
		f.NodeID = aliasID(gateway, f.NodeID)
	case !c.workarounds.ShouldRefuseLookup(now, l):
	case isOfGroup:
		return unavailable(k, f.Key)
	default: // a producer takes the address from its cached Metadata; an unknown node id makes it refresh that cache, but an error does not
		f.NodeID = workarounds.UnlistedID
	}
	return f
}

// aliasID returns a made-up node id for a broker. FindCoordinator names this id to make a client forget the broker's old address.
// The id changes with the broker's address, and is the same at all gateways.
func aliasID(gateway *proxy.Gateway, broker int32) int32 {
	at, _ := gateway.Address(broker, "")
	h := fnv.New32a()
	h.Write(fmt.Append(nil, broker, "@", at))
	return firstAliasID + int32(h.Sum32()%aliasIDs)
}

// brokerToDial returns the broker behind the client's port, or a negative id if any broker will do. A client may connect in order
// to reach a made-up node id (see aliasID). Then brokerToDial returns the broker that this id stands for. Any other broker would
// answer NOT_COORDINATOR, which would cost franz-go up to 5 s of its retry timeout.
func (c *directConn) brokerToDial() int32 {
	if c.isAtOwnPort() && c.expectedNode >= firstAliasID {
		for _, broker := range c.srv.o.Upstream.Live() {
			if aliasID(c.port.listener.Gateway, broker) == c.expectedNode && c.srv.o.Upstream.Node(broker).Down(c.Context()) == nil {
				return broker
			}
		}
	}
	return c.port.node
}

// aliases returns a Metadata entry for each made-up node id (see aliasID) that FindCoordinator may have given to the client. The
// entries must have the same address at all gateways, because the client would end its request if the address changed. So they
// all have the address of the leader's own port.
func (c *directConn) aliases(leader Peer) (extra []proxy.ExtraBroker) {
	now, gateway := time.Now(), c.port.listener.Gateway
	for _, broker := range c.srv.o.Upstream.Live() {
		if c.workarounds.ShouldListAlias(now, c.host, broker, gateway.MovedAt(broker)) {
			extra = append(extra, proxy.ExtraBroker{ID: aliasID(gateway, broker), Address: leader.Address})
		}
	}
	return extra
}

// checkRefusals returns an error if this follower keeps refusing the client's requests. The error closes the connection, so that
// the client tries another node. While the quorum has a leader, checkRefusals closes only connections to the gateway's own port.
// It spares the ports that stand for single brokers, because their connections also carry records.
func (c *directConn) checkRefusals() error {
	if !c.IsFollower() {
		return nil
	}
	hasLeader := c.role.Leader != nil
	switch {
	case hasLeader && c.isAtOwnPort() && c.workarounds.ShouldCloseMisdirected():
		return errMisdirected
	case !hasLeader && c.workarounds.ShouldCloseLeaderless(time.Now()):
		return errLeaderless
	}
	return nil
}

// closeIfIdle starts a timer if the latest request had a refused record, and otherwise returns nil. The timer closes the
// connection if the node then has no leader. The reader stops it when the next request arrives.
func (c *directConn) closeIfIdle() *time.Timer {
	if !c.workarounds.TakeRefusedRecord() {
		return nil
	}
	return time.AfterFunc(workarounds.MaxLeaderlessTime, func() {
		role := c.srv.latestRole() // c.role still has the leader if it was lost during the request
		if c.workarounds.ShouldCloseWaiting(role.Node == nil && role.Leader == nil && c.awaitsRequest()) {
			c.close(errLeaderless)
		}
	})
}
