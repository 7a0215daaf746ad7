package kafka

import (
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
	code, at := c.coordinatorAddress(req.CoordinatorType)
	message := coordinatorMessage(k, req.CoordinatorType, code)
	if k.Version >= 6 && req.CoordinatorType == shareCoordinator && !k.May(access.ClusterAction, access.Cluster) {
		code, message = kerr.ClusterAuthorizationFailed.Code, access.ClusterAction.Denial().Message
	}
	k.CountError(code)
	resp := kmsg.NewPtrFindCoordinatorResponse()
	for _, key := range req.CoordinatorKeys {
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

// coordinatorAddress returns where the client finds the coordinator of a type.
func (c *conn) coordinatorAddress(typ int8) (code int16, at nodeAddress) {
	none := nodeAddress{id: -1, port: -1}
	if typ != groupCoordinator && typ != transactionCoordinator {
		return kerr.InvalidRequest.Code, none
	}
	if c.srv.o.Quorum != nil {
		if at, ok := c.leaderAddress(); ok {
			return 0, at
		}
		return kerr.CoordinatorNotAvailable.Code, none
	}
	if c.port.listener.Gateway != nil {
		if id := c.coordinatorNode(); id >= 0 {
			host, _, _ := net.SplitHostPort(c.nc.LocalAddr().String())
			if at, ok := c.port.listener.Gateway.Address(id, host); ok {
				return 0, nodeAddress{id, at.Host, int32(at.Port)}
			}
		}
		return kerr.CoordinatorNotAvailable.Code, none
	}
	cluster, known := c.srv.o.Upstream.Cluster()
	if !known || cluster.NodeID < 0 {
		return kerr.CoordinatorNotAvailable.Code, none
	}
	address := c.port.listener.Advertised
	if address == "" {
		address = c.nc.LocalAddr().String()
	}
	host, port, err := net.SplitHostPort(address)
	n, err2 := strconv.ParseInt(port, 10, 32)
	if err != nil || err2 != nil {
		return kerr.CoordinatorNotAvailable.Code, none
	}
	return 0, nodeAddress{cluster.NodeID, host, int32(n)}
}

// coordinatorNode returns the broker that a gateway presents as the coordinator. That is the broker whose port the
// client has connected to, so that the load is spread. If this broker is down, the first live broker is the
// coordinator.
func (c *conn) coordinatorNode() int32 {
	live := c.srv.o.Upstream.Live()
	if slices.Contains(live, c.port.node) {
		return c.port.node
	}
	for _, id := range live {
		if c.port.listener.Gateway.HasPort(id) {
			return id
		}
	}
	return -1
}
