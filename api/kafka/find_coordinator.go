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
	"github.com/kcoord/kcoord/api/kafka/wire"
)

// Types of coordinators.
const (
	groupCoordinator       = 0
	transactionCoordinator = 1
	shareCoordinator       = 2
)

// findCoordinator handles FindCoordinator requests. kcoord coordinates all groups and transactional ids. For share
// groups and unknown types the response is INVALID_REQUEST, as in a Kafka without share groups.
//
// The response has the node id of the broker that the client knows at this address. While that id is unknown, the
// response is COORDINATOR_NOT_AVAILABLE, and clients ask again.
func (c *conn) findCoordinator(k *call.Call, body []byte) error {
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
	denied, denial := deniedKeys(k, req)
	code, locate := c.locateCoordinators(req.CoordinatorType)
	message := coordinatorMessage(k, req.CoordinatorType, code)
	if k.Version >= 6 && req.CoordinatorType == shareCoordinator && !k.May(access.ClusterAction, access.Cluster) {
		code, message = kerr.ClusterAuthorizationFailed.Code, access.ClusterAction.Denial().Message
	}
	k.CountError(code)
	resp := kmsg.NewPtrFindCoordinatorResponse()
	for _, key := range req.CoordinatorKeys {
		at := nodeAddress{id: -1, port: -1}
		if code == 0 {
			at = locate(key)
		}
		c := kmsg.FindCoordinatorResponseCoordinator{Key: key, ErrorCode: code, ErrorMessage: &message, NodeID: at.id, Host: at.host, Port: at.port}
		if denied[key] {
			c.ErrorCode, c.NodeID, c.Host, c.Port = denial.Code, -1, "", -1
			k.CountError(denial.Code)
		}
		resp.Coordinators = append(resp.Coordinators, c)
	}
	if k.Version < 4 {
		c := resp.Coordinators[0]
		resp.ErrorCode, resp.ErrorMessage, resp.NodeID, resp.Host, resp.Port = c.ErrorCode, c.ErrorMessage, c.NodeID, c.Host, c.Port
		if denied[c.Key] {
			resp.ErrorMessage = &denial.Message
		}
	}
	k.CompleteWith(resp)
	return nil
}

// deniedKeys returns the groups or transactional ids that the client may not describe, and their error.
func deniedKeys(k *call.Call, req *kmsg.FindCoordinatorRequest) (map[string]bool, *access.Denial) {
	switch req.CoordinatorType {
	case groupCoordinator:
		return k.Denied(access.GroupDescribe, req.CoordinatorKeys...), access.GroupDescribe.Denial()
	case transactionCoordinator:
		return k.Denied(access.TxnDescribe, req.CoordinatorKeys...), access.TxnDescribe.Denial()
	}
	return nil, nil
}

// coordinatorMessage returns Kafka's message for an error code. Since version 4, Kafka explains only unknown types.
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
func (c *conn) locateCoordinators(typ int8) (code int16, locate func(key string) nodeAddress) {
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

// ownAddress returns the address of kcoord's own port, under the id of a broker.
func (c *conn) ownAddress(id int32) (nodeAddress, bool) {
	host, port, err := net.SplitHostPort(cmp.Or(c.port.listener.Advertised, c.nc.LocalAddr().String()))
	n, err2 := strconv.ParseInt(port, 10, 32)
	return nodeAddress{id, host, int32(n)}, err == nil && err2 == nil
}

// gatewayAddress returns the address of a broker's port. The port of a dead broker refuses clients, so kcoord's own port
// takes its place.
func (c *conn) gatewayAddress(id int32, isUp bool) nodeAddress {
	if at, ok := c.ownAddress(id); ok && !isUp && c.port.node < 0 {
		return at
	}
	host, _, _ := net.SplitHostPort(c.nc.LocalAddr().String())
	at, _ := c.port.listener.Gateway.Address(id, host)
	return nodeAddress{id, at.Host, int32(at.Port)}
}

// coordinatorNodes returns the brokers that a single gateway presents as coordinators: those that have a port and are
// up. If none is up, it returns all that have a port.
func (c *conn) coordinatorNodes() (ids []int32, areUp bool) {
	up, gateway := c.srv.o.Upstream, c.port.listener.Gateway
	all := slices.DeleteFunc(slices.Clone(up.Live()), func(id int32) bool { return !gateway.HasPort(id) })
	if ids = slices.DeleteFunc(slices.Clone(all), func(id int32) bool { return up.Node(id).Down(c.Context()) != nil }); len(ids) > 0 {
		return ids, true
	}
	return all, false
}

// coordinatorNode returns the coordinator of a key among some brokers. The result must not depend on the port that was
// asked, because kafkajs asks again before each request, and a producer that alternates between connections is fenced.
// With rendezvous hashing, a broker that leaves or returns moves only its own keys. All ports serve all keys, so
// connected clients need not follow such a move.
func coordinatorNode(ids []int32, key string) int32 {
	h := fnv.New64a()
	h.Write([]byte(key))
	hash := h.Sum64()
	weight := func(id int32) uint64 { return rand.NewPCG(hash, uint64(id)).Uint64() }
	return slices.MaxFunc(ids, func(a, b int32) int { return cmp.Compare(weight(a), weight(b)) })
}

// Unlisted implements call.Conn. Clients ask each broker in Metadata, and expect each key from its coordinator only.
// kcoord's own port is not among these brokers, so it lists all keys.
func (c *conn) Unlisted() func(key string) bool {
	switch {
	case c.port.node < 0:
		return func(string) bool { return false }
	case c.srv.o.Quorum != nil:
		return func(string) bool { return true }
	}
	ids, _ := c.coordinatorNodes()
	return func(key string) bool { return len(ids) > 0 && coordinatorNode(ids, key) != c.port.node }
}
