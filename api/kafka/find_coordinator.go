package kafka

import (
	"cmp"
	"hash/fnv"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// Types of coordinators.
const (
	groupCoordinator       = 0
	transactionCoordinator = 1
	shareCoordinator       = 2
)

// findCoordinator handles FindCoordinator requests. It asks the broker about the groups and transactional ids that the broker
// owns. It also asks the broker about share coordinators, unless the broker is embedded. For unknown coordinator types the
// response is INVALID_REQUEST.
//
// For the groups and transactional ids that kcoord owns, the response names one of kcoord's ports, with the node id of the broker
// that clients know at that address. While the node id or the owner is unknown, the response is COORDINATOR_NOT_AVAILABLE, and
// clients ask again.
func (c *directConn) findCoordinator(k *call.Call, body []byte) error {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.Version = k.Version
	if err := wire.DecodeRequest(req, body); err != nil {
		return err
	}
	if req.Version == 0 {
		req.CoordinatorType = groupCoordinator
	}
	if k.Version < 4 {
		req.CoordinatorKeys = []string{req.CoordinatorKey}
	}
	if q := c.srv.o.Quorum; q != nil {
		// If the quorum has no leader, wait for the election. The alternative is COORDINATOR_NOT_AVAILABLE, after which clients
		// back off, and some give up their partitions.
		q.AwaitLeader(c.Context())
	}
	var passed map[string]call.Part
	var own []string
	isProbe := c.clientID == upstream.ProbeID && slices.Equal(req.CoordinatorKeys, []string{upstream.ProbeID})
	if !isProbe { // when kcoord tests its own port, do not ask the broker: that lookup needs a right, and could create an internal topic
		passed = c.passKeys(k, req)
		own = slices.DeleteFunc(slices.Clone(req.CoordinatorKeys), func(key string) bool { return passed[key] != call.Part{} })
	}
	denied, denial := deniedKeys(k, req.CoordinatorType, own)
	code, locate := c.locateCoordinators(req.CoordinatorType)
	if code == 0 {
		locate = c.agreeWithDataBrokers(k, req.CoordinatorType, slices.DeleteFunc(own, func(key string) bool { return denied[key] }), locate)
	}
	message := coordinatorMessage(k, req.CoordinatorType, code)
	if k.Version >= 6 && req.CoordinatorType == shareCoordinator && !k.May(access.ClusterAction, access.Cluster) {
		code, message = kerr.ClusterAuthorizationFailed.Code, access.ClusterAction.Denial().Message
	}
	resp := kmsg.NewPtrFindCoordinatorResponse()
	for _, key := range req.CoordinatorKeys {
		found := noCoordinator(key, code, message)
		hostDenial := c.hostLimits.denialOfKey(req.CoordinatorType, key)
		switch p, isPassed := passed[key]; {
		case hostDenial != nil && !isProbe:
			found = noCoordinator(key, hostDenial.Code, hostDenial.Message)
		case isPassed && p.Err == nil:
			found = c.helpWithNewAddress(k, *p.Resp.(*foundCoordinator), req.CoordinatorType == groupCoordinator)
		case isPassed:
			found = unavailable(k, key)
		case denied[key]:
			found.ErrorCode = denial.Code
			if k.Version < 4 {
				found.ErrorMessage = &denial.Message
			}
		case code == 0:
			at := locate(key)
			found.NodeID, found.Host, found.Port = at.id, at.host, at.port
		}
		k.CountError(found.ErrorCode)
		resp.Coordinators = append(resp.Coordinators, found)
	}
	if k.Version < 4 {
		c := resp.Coordinators[0]
		resp.ErrorCode, resp.ErrorMessage, resp.NodeID, resp.Host, resp.Port = c.ErrorCode, c.ErrorMessage, c.NodeID, c.Host, c.Port
	}
	k.CompleteWith(resp)
	return nil
}

type foundCoordinator = kmsg.FindCoordinatorResponseCoordinator

func noCoordinator(key string, code int16, message string) foundCoordinator {
	return foundCoordinator{Key: key, ErrorCode: code, ErrorMessage: &message, NodeID: -1, Port: -1}
}

func unavailable(k *call.Call, key string) foundCoordinator {
	code := kerr.CoordinatorNotAvailable.Code
	return noCoordinator(key, code, coordinatorMessage(k, groupCoordinator, code))
}

// passKeys returns the broker's FindCoordinator results for the groups or transactional ids that the broker owns.
func (c *directConn) passKeys(k *call.Call, req *kmsg.FindCoordinatorRequest) map[string]call.Part {
	kind := entity.Group
	switch typ := req.CoordinatorType; {
	case typ == transactionCoordinator:
		kind = entity.Txn
	case typ == shareCoordinator && k.Version >= 6 && !c.srv.o.Embedded:
		return c.passShareKeys(k, req.CoordinatorKeys)
	case typ != groupCoordinator:
		return nil
	}
	return call.PassBatch(k, kind, req.CoordinatorKeys,
		func(keys []string) ([]foundCoordinator, error) { return c.findAtBroker(k, req.CoordinatorType, keys) },
		func(f *foundCoordinator) string { return f.Key })
}

// passShareKeys returns the broker's FindCoordinator results for partitions of share groups. These requests come from brokers,
// through their sidecars.
func (c *directConn) passShareKeys(k *call.Call, keys []string) map[string]call.Part {
	parts := make(map[string]call.Part, len(keys))
	for _, key := range keys {
		parts[key] = call.Part{Err: kerr.CoordinatorNotAvailable}
	}
	found, _ := c.findAtBroker(k, shareCoordinator, keys) // after an error, no key is found
	for i := range found {
		parts[found[i].Key] = call.Part{Resp: &found[i]}
	}
	return parts
}

// findAtBroker asks the broker for the coordinators of some keys, and returns the addresses of their kcoord ports.
func (c *directConn) findAtBroker(k *call.Call, typ int8, keys []string) (found []foundCoordinator, err error) {
	size := len(keys)
	if k.BrokerVersion() < 4 {
		size = 1
	}
	for batch := range slices.Chunk(keys, max(size, 1)) {
		resp, err := k.Forward(&kmsg.FindCoordinatorRequest{CoordinatorType: typ, CoordinatorKey: batch[0], CoordinatorKeys: batch})
		if err != nil {
			return nil, err
		}
		r := resp.(*kmsg.FindCoordinatorResponse)
		if r.Version < 4 {
			r.Coordinators = []foundCoordinator{{Key: batch[0], ErrorCode: r.ErrorCode, ErrorMessage: r.ErrorMessage, NodeID: r.NodeID, Host: r.Host, Port: r.Port}}
		}
		found = append(found, r.Coordinators...)
	}
	for i := range found {
		if f := &found[i]; f.ErrorCode == 0 && !c.replaceAddress(f) {
			*f = unavailable(k, f.Key)
		}
	}
	return found, nil
}

// replaceAddress replaces a broker's address with the address of kcoord's port for that broker. It returns false if there is no
// such port. A broker with a sidecar already advertises the sidecar's address.
func (c *directConn) replaceAddress(f *foundCoordinator) bool {
	at, ok := nodeAddress{f.NodeID, f.Host, f.Port}, true
	if gateway := c.port.listener.Gateway; gateway != nil {
		at, ok = c.gatewayAddress(f.NodeID, true), gateway.HasPort(f.NodeID)
	} else if cluster, known := c.srv.o.Upstream.Cluster(); known && cluster.NodeID == f.NodeID {
		at, ok = c.ownAddress(f.NodeID)
	}
	f.Host, f.Port = at.host, at.port
	return ok
}

// deniedKeys returns the groups or transactional ids that the client may not describe, and their error.
func deniedKeys(k *call.Call, typ int8, keys []string) (map[string]bool, *access.Denial) {
	switch typ {
	case groupCoordinator:
		return k.Denied(access.GroupDescribe, keys...), access.GroupDescribe.Denial()
	case transactionCoordinator:
		return k.Denied(access.TxnDescribe, keys...), access.TxnDescribe.Denial()
	}
	return nil, nil
}

// coordinatorMessage returns Kafka's message for an error code. Since version 4, Kafka sends a message only if the coordinator
// type is unknown.
func coordinatorMessage(k *call.Call, typ int8, code int16) string {
	switch {
	case k.Version >= 4 && typ >= 0 && typ <= shareCoordinator:
		return ""
	case code == 0:
		return "NONE"
	}
	return kerr.TypedErrorForCode(code).Description
}

// nodeAddress is the address of a coordinator.
type nodeAddress struct {
	id   int32
	host string
	port int32
}

// locateCoordinators returns an error code, or a function that tells where the client finds the coordinator of a key.
func (c *directConn) locateCoordinators(typ int8) (code int16, locate func(key string) nodeAddress) {
	var at nodeAddress
	var ok bool
	switch gateway := c.port.listener.Gateway; {
	case typ != groupCoordinator && typ != transactionCoordinator:
		return kerr.InvalidRequest.Code, nil
	case c.srv.o.Quorum != nil:
		at, ok = c.leaderAddress()
	case gateway == nil:
		cluster, known := c.srv.o.Upstream.Cluster()
		at, ok = c.ownAddress(cluster.NodeID)
		ok = ok && known && cluster.NodeID >= 0
	default:
		if ids, areUp := c.coordinatorNodes(); len(ids) > 0 {
			return 0, func(key string) nodeAddress { return c.gatewayAddress(coordinatorNode(ids, key), areUp) }
		}
	}
	if !ok {
		return kerr.CoordinatorNotAvailable.Code, nil
	}
	return 0, func(string) nodeAddress { return at }
}

// agreeWithDataBrokers wraps locate so that it names the same coordinator as the data brokers, which are the brokers without a
// sidecar. If the answers differed, a producer could alternate between two coordinators, and would be fenced. The wrapper returns
// the coordinator that the client's broker names for a key. It falls back to locate if that broker names no coordinator, or names
// a data broker.
func (c *directConn) agreeWithDataBrokers(k *call.Call, typ int8, keys []string, locate func(string) nodeAddress) func(string) nodeAddress {
	if c.srv.o.Quorum == nil || !c.srv.hasDataBrokers() || len(keys) == 0 {
		return locate
	}
	named := map[string]nodeAddress{}
	found, _ := c.findAtBroker(k, typ, keys) // after an error, no key is found
	for _, f := range found {
		if f.ErrorCode == 0 && c.srv.o.Layout.HasSidecar(f.NodeID) {
			named[f.Key] = nodeAddress{f.NodeID, f.Host, f.Port}
		}
	}
	return func(key string) nodeAddress {
		if at, ok := named[key]; ok {
			return at
		}
		return locate(key)
	}
}

// belongsElsewhere reports whether the client should send the current request to the sidecar of another broker, because that
// broker leads the internal partition for the group or transactional id. This sidecar could serve the request too. But its broker
// may have given up its partitions because it is about to stop, so clients must move away from it.
func (c *conn) belongsElsewhere(name entity.Name) bool {
	if c.srv.o.Quorum == nil || c.handling == nil || !c.srv.hasDataBrokers() {
		return false
	}
	a := c.handling.API
	isForAnyBroker := c.handling.Version == 0 && (a.Key == kmsg.OffsetCommit || a.Key == kmsg.OffsetFetch) || isVerification(&c.handling.Call)
	if !a.IsForCoordinator || isForAnyBroker || a.IsForTxn != (name.Kind == entity.Txn) {
		return false
	}
	broker := c.kind.askedBroker(a.Key)
	return broker >= 0 && c.srv.o.Layout.NamesOtherSidecar(name, broker)
}

func (c *directConn) askedBroker(key kmsg.Key) int32 {
	if isRead(key) { // the quorum's leader serves reads for any id: it lists all ids as its broker's, so tools ask it about all of them
		return -1
	}
	cluster, _ := c.srv.o.Upstream.Cluster()
	return cluster.NodeID
}

func isRead(key kmsg.Key) bool {
	return key == kmsg.DescribeGroups || key == kmsg.ConsumerGroupDescribe || key == kmsg.OffsetFetch || key == kmsg.DescribeTransactions
}

// ownAddress returns the address of kcoord's own port, paired with the given broker id.
func (c *directConn) ownAddress(id int32) (nodeAddress, bool) {
	host, port, err := net.SplitHostPort(cmp.Or(c.port.listener.Advertised, c.nc.LocalAddr().String()))
	n, err2 := strconv.ParseInt(port, 10, 32)
	return nodeAddress{id, host, int32(n)}, err == nil && err2 == nil
}

// gatewayAddress returns the address of the gateway's port for a broker. That port refuses clients while the broker is dead. So
// if the broker is down and the client is connected to the gateway's own port, the result is the address of the gateway's own
// port.
func (c *directConn) gatewayAddress(id int32, isUp bool) nodeAddress {
	if at, ok := c.ownAddress(id); ok && !isUp && c.port.node < 0 {
		return at
	}
	host, _, _ := net.SplitHostPort(c.nc.LocalAddr().String())
	at, _ := c.port.listener.Gateway.Address(id, host)
	return nodeAddress{id, at.Host, int32(at.Port)}
}

// coordinatorNodes returns the brokers that a single gateway presents as coordinators: those that have a port and are
// up. If none is up, it returns all that have a port.
func (c *directConn) coordinatorNodes() (ids []int32, areUp bool) {
	up, gateway := c.srv.o.Upstream, c.port.listener.Gateway
	all := slices.DeleteFunc(slices.Clone(up.Live()), func(id int32) bool { return !gateway.HasPort(id) })
	if ids = slices.DeleteFunc(slices.Clone(all), func(id int32) bool { return up.Node(id).Down(c.Context()) != nil }); len(ids) > 0 {
		return ids, true
	}
	return all, false
}

// coordinatorNode picks the coordinator of a key from the given broker ids. All ports must give the same result. Otherwise a
// producer could alternate between two coordinators, and be fenced.
//
// It uses rendezvous hashing: if a broker leaves or returns, only that broker's keys get another coordinator. Connected clients
// need not switch to the new coordinator, because all ports serve all keys.
func coordinatorNode(ids []int32, key string) int32 {
	h := fnv.New64a()
	h.Write([]byte(key))
	hash := h.Sum64()
	weight := func(id int32) uint64 { return rand.NewPCG(hash, uint64(id)).Uint64() }
	return slices.MaxFunc(ids, func(a, b int32) int { return cmp.Compare(weight(a), weight(b)) })
}

// Unlisted implements call.Conn. To list groups or transactional ids, a client asks every broker in Metadata, and expects each id
// only from its coordinator. So a broker's port leaves out the ids that other ports list. kcoord's own port is not one of the
// brokers in Metadata, so it leaves out nothing.
func (c *directConn) Unlisted() func(key string) bool {
	switch {
	case c.port.node < 0:
		return func(string) bool { return false }
	case c.srv.o.Quorum != nil:
		return func(string) bool { return true }
	}
	ids, _ := c.coordinatorNodes()
	return func(key string) bool { return len(ids) > 0 && coordinatorNode(ids, key) != c.port.node }
}
