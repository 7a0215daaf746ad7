package kafka

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/hostacl"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/internal/net/ssl"
)

// hostLimits holds the rights that ACLs deny to a client because of its address. The broker sees only kcoord's address, and so
// may grant them. Therefore the node that the client is connected to checks each request itself, before it handles, forwards or
// relays it.
type hostLimits struct {
	*hostacl.Limits // nil for most clients

	of               *hostacl.Set // the ACLs from which Limits was derived
	hasShareSession  bool         // the client has opened a share session while these limits applied
	hasCutAssignment bool         // kcoord has removed a topic from an assignment, which the coordinator does not send again by itself
	topology         hostacl.Topology
}

var errOldSession = fmt.Errorf("%w, so it must open a new fetch session, whose topics kcoord can check", hostacl.ErrRefused)

var errCutAssignment = fmt.Errorf("%w, and the ACLs have changed, so it must ask for its assignment again", hostacl.ErrRefused)

// checkHost returns an error if an ACL that names a host forbids the request. n is the size of the request in bytes. a is nil if
// the API is unknown. If any ACL has changed, checkHost also drops the connection's cached rights.
func (c *directConn) checkHost(a *call.API, h *wire.Header, n int) error {
	key := kmsg.Key(h.Key)
	if key == kmsg.ApiVersions || key == kmsg.SASLHandshake || key == kmsg.SASLAuthenticate || !c.Authorizes() {
		return nil
	}
	set, err := c.srv.o.Upstream.HostACLs(c.Context())
	if err != nil {
		return fmt.Errorf("%w: %w", proxy.ErrBroker, err)
	}
	if set != c.hostLimits.of {
		if c.hostLimits.hasCutAssignment {
			return errCutAssignment
		}
		limits, err := c.limitsIn(set)
		if err != nil {
			return err
		}
		if c.hostLimits.of != nil {
			c.forgetRights()
		}
		c.hostLimits = hostLimits{Limits: limits, of: set}
	}
	switch l := c.hostLimits; {
	case l.Limits == nil:
		return nil
	case a == nil || a.IsOpaque || h.Version < a.Min || h.Version > a.Max:
		return l.CheckAPI(key)
	case key == kmsg.Metadata: // filteredMetadata applies the limits
		return nil
	case key == kmsg.Produce && l.CheckAPI(key) == nil: // no limit affects Produce, so kcoord need not buffer the records
		return nil
	}
	return c.checkNames(a, *h, n)
}

// limitsIn returns the client's limits, or nil if it has none.
func (c *directConn) limitsIn(set *hostacl.Set) (*hostacl.Limits, error) {
	if set.IsEmpty() {
		return nil, nil
	}
	if err := c.ConnectToBroker(); err != nil {
		return nil, err
	}
	caller, err := c.Caller()
	if err != nil {
		return nil, err
	}
	if caller.Principal == "" && c.session == nil && c.certificate == nil {
		caller.Principal = ssl.Anonymous
	}
	return set.LimitsOf(hostacl.Client{
		Principal: caller.Principal, Addr: c.nc.RemoteAddr(), Via: c.broker.LocalAddr(), Broker: c.AskBroker(), Versions: c.brokerVersions(),
		IsAtSidecar: c.srv.o.Layout != nil,
	})
}

// checkNames checks the resources that a request names against the ACLs for the client's host. It reads the whole request, but
// leaves it in the read buffer.
func (c *directConn) checkNames(a *call.API, h wire.Header, n int) error {
	b, err := c.gather(a, &h, n)
	if err != nil {
		return err
	}
	body, isValid := b[h.Size:], true
	elements := len(body) // an upper bound for the number of array elements, which package wire cannot count in most forwarded requests
	if a.Handle != nil || a.Key == kmsg.Produce {
		elements, isValid = wire.Validate(h.Key, h.Version, h.Version >= a.Flexible, body)
	}
	release, err := c.reserveMemory(elements)
	if err != nil {
		return err
	}
	if release != nil {
		defer release()
	}
	req := a.Key.Request()
	req.SetVersion(h.Version)
	if !isValid || req.ReadFrom(body) != nil {
		return wire.ErrMalformed
	}
	if err := c.hostLimits.checkSession(req, body); err != nil {
		return err
	}
	if err := c.hostLimits.Check(req, c.topicNames); err != nil {
		return err
	}
	if beat, ok := req.(*kmsg.StreamsGroupHeartbeatRequest); ok {
		return c.hostLimits.CheckCreation(c.AskBroker(), beat, &c.hostLimits.topology)
	}
	return nil
}

// filterResponse removes the names that are hidden at the client's address from the response to the running handler's request. It
// closes the connection if that fails.
func (c *directConn) filterResponse(k *slot) {
	if !c.hostLimits.Filters(k.API.Key) {
		return
	}
	resp := c.AwaitResponse()
	if resp == nil {
		return
	}
	var err error
	if relayed, ok := resp.(*encodedResponse); ok {
		resp = relayed.Response
		resp.SetVersion(k.Version)
		err = wire.DecodeResponse(resp, relayed.bytes)
	}
	if err == nil {
		assigned := assignedTopics(resp)
		k.resp, err = resp, c.hostLimits.Filter(resp, c.topicNames)
		c.hostLimits.hasCutAssignment = c.hostLimits.hasCutAssignment || assignedTopics(resp) < assigned
	}
	if err != nil {
		c.close(cmp.Or(c.endError(), err))
	}
}

// assignedTopics returns the number of topics that a response assigns to a member of a consumer group.
func assignedTopics(resp kmsg.Response) int {
	if r, ok := resp.(*kmsg.ConsumerGroupHeartbeatResponse); ok && r.Assignment != nil {
		return len(r.Assignment.Topics)
	}
	return 0
}

// topicNames is a hostacl.TopicNames.
func (c *directConn) topicNames(ids [][16]byte) (map[[16]byte]string, error) {
	req, names := &kmsg.MetadataRequest{Version: 12}, map[[16]byte]string{}
	for _, id := range ids {
		if t := c.srv.o.Upstream.Topics().AskedID(id); t != nil { // a topic id never gets another name, so old metadata is good enough
			names[id] = t.Name
		} else if _, isPending := names[id]; !isPending {
			names[id], req.Topics = "", append(req.Topics, kmsg.MetadataRequestTopic{TopicID: id})
		}
	}
	if req.Topics == nil {
		return names, nil
	}
	answer, err := c.AskBroker().Ask(req) // the client may see topics that kcoord's account does not
	if err != nil {
		return nil, err
	}
	for _, t := range answer.(*kmsg.MetadataResponse).Topics {
		if t.Topic != nil && *t.Topic != "" {
			names[t.TopicID] = *t.Topic
		} else if t.ErrorCode == kerr.UnknownTopicID.Code {
			delete(names, t.TopicID)
		}
	}
	return names, nil
}

// checkSession keeps a client from bypassing its limits through a fetch session. The broker remembers a session's topics, so
// later requests do not list them, and kcoord cannot check them. An error closes the connection, and the client then opens a new
// session.
func (l *hostLimits) checkSession(req kmsg.Request, body []byte) error {
	if !l.Restricts(kmsg.ACLResourceTypeTopic, kmsg.ACLOperationRead) {
		return nil
	}
	switch r := req.(type) {
	case *kmsg.ShareFetchRequest: // a share session ends with the connection
		if l.hasShareSession = l.hasShareSession || r.ShareSessionEpoch == 0; !l.hasShareSession && r.ShareSessionEpoch > 0 {
			return errOldSession
		}
	case *kmsg.FetchRequest: // do not let the client open a fetch session, because the broker keeps it after the connection has closed
		if r.Version < 7 || hostacl.IsFromReplica(r) {
			return nil
		}
		if r.SessionEpoch != 0 && r.SessionEpoch != -1 {
			return errOldSession
		}
		epochAt := 4 + 4 + 4 + 1 + 4 // behind MaxWaitMs, MinBytes, MaxBytes, IsolationLevel and SessionId
		if r.Version < 15 {
			epochAt += 4 // ReplicaId
		}
		binary.BigEndian.PutUint32(body[epochAt:], math.MaxUint32) // -1 asks for no session
	}
	return nil
}

// denialOfKey returns the error for a key of FindCoordinator, or nil.
func (l *hostLimits) denialOfKey(typ int8, key string) *access.Denial {
	switch {
	case typ == groupCoordinator && l.Denies(kmsg.ACLResourceTypeGroup, kmsg.ACLOperationDescribe, key):
		return access.GroupDescribe.Denial()
	case typ == transactionCoordinator && l.Denies(kmsg.ACLResourceTypeTransactionalId, kmsg.ACLOperationDescribe, key):
		return access.TxnDescribe.Denial()
	case typ == shareCoordinator && l.Denies(kmsg.ACLResourceTypeCluster, kmsg.ACLOperationClusterAction, access.Cluster):
		return access.ClusterAction.Denial()
	}
	return nil
}
