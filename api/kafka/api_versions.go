package kafka

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/features"
)

// softwareName matches valid names and versions of client software (KIP-511).
var softwareName = regexp.MustCompile(`^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$`)

// maxBrokerWait limits how long an ApiVersions request waits for the broker's first response after kcoord has started.
const maxBrokerWait = time.Second

// apiVersions handles ApiVersions requests. The response contains kcoord's own APIs, and the versions of the other APIs that both
// kcoord and the broker support.
//
// Until the broker has answered once, kcoord announces all APIs that it can forward, because clients would give up if the
// response did not contain Metadata. If kcoord cannot forward a later request, it closes the connection, and clients try again.
func (c *directConn) apiVersions(k *call.Call, body []byte) error {
	a := k.API
	if k.Version > a.Max || k.Version < a.Min {
		k.Version = 0
		resp := kmsg.NewPtrApiVersionsResponse()
		resp.ErrorCode = kerr.UnsupportedVersion.Code
		resp.ApiKeys = append(resp.ApiKeys, apiRange(a.Key, a.Min, a.Max))
		k.CompleteWith(resp)
		return nil
	}
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version = k.Version
	if err := wire.DecodeRequest(req, body); err != nil {
		return err
	}
	c.awaitBroker()
	code, err := c.checkClient(k, req)
	if err != nil {
		return err
	}
	if code != 0 {
		resp := kmsg.NewPtrApiVersionsResponse()
		resp.ErrorCode = code
		k.CountError(code)
		k.CompleteWith(resp)
		return nil
	}
	c.setSoftware(req)
	c.expectedNode = req.NodeID
	c.workarounds.NoteGreeting(time.Now(), req, c.clientID)
	if err := c.tellSoftware(req); err != nil {
		return err
	}
	if err := c.checkBrokerIsUp(); err != nil {
		return err
	}
	k.Respond = apiVersionsResponse
	if req.ClientSoftwareName == upstream.SoftwareName && k.Version >= 3 {
		k.Respond = c.apiVersionsWithInstance
	}
	k.Complete(c.withoutDenied(c.announcement()), nil)
	return nil
}

// awaitBroker waits briefly for the broker's first response after kcoord has started.
func (c *directConn) awaitBroker() {
	up := c.srv.o.Upstream
	if _, known := up.Cluster(); known {
		return
	}
	wait := time.NewTimer(maxBrokerWait)
	defer wait.Stop()
	select {
	case <-up.Ready():
	case <-wait.C:
	case <-c.done:
	}
}

// checkClient returns the error code for an ApiVersions request, or 0. It refuses invalid software names (from version 3), and
// clients that expect another broker (from version 5, KIP-1242). If the client expects a certain broker and kcoord does not know
// its cluster yet, checkClient resets the connection and returns an error.
func (c *directConn) checkClient(k *call.Call, req *kmsg.ApiVersionsRequest) (code int16, err error) {
	if k.Version >= 3 && !(softwareName.MatchString(req.ClientSoftwareName) && softwareName.MatchString(req.ClientSoftwareVersion)) {
		return kerr.InvalidRequest.Code, nil
	}
	hasCluster, hasNode := req.ClusterID != nil, req.NodeID != -1
	cluster, known := c.srv.o.Upstream.Cluster()
	switch {
	case k.Version < 5 || !hasCluster && !hasNode:
		return 0, nil
	case hasCluster != hasNode:
		return kerr.InvalidRequest.Code, nil
	case !known:
		c.reset()
		return 0, errClusterUnknown
	case *req.ClusterID != cluster.ID || !c.isBroker(req.NodeID, cluster.NodeID) || errors.Is(c.brokerDown(), upstream.ErrOtherBroker):
		return kerr.RebootstrapRequired.Code, nil
	}
	return 0, nil
}

var errClusterUnknown = fmt.Errorf("%w: the client expects a certain cluster, and no broker has named its cluster yet", proxy.ErrBroker)

// isBroker reports whether the client's port stands for the broker with this id. It also returns true if the port's broker is
// unknown. The argument sidecarNode is the id of the sidecar's broker. A gateway ignores it.
func (c *directConn) isBroker(id, sidecarNode int32) bool {
	node := sidecarNode
	if c.port.listener.Gateway != nil {
		node = c.port.node
	}
	return node < 0 || id == node
}

// ReachesBroker implements call.Broker. It reports whether the connection is known to reach the broker with this id. A gateway's
// own port may forward to any live broker. So at that port, the result is true only if this broker is the only live one.
func (c *directConn) ReachesBroker(id int32) bool {
	up := c.srv.o.Upstream
	if c.isAtOwnPort() {
		return slices.Equal(up.Live(), []int32{id})
	}
	cluster, _ := up.Cluster()
	return c.isBroker(id, cluster.NodeID)
}

// announcement is an ApiVersions response that all connections of a port share.
type announcement struct {
	resp           kmsg.ApiVersionsResponse
	brokerResponse *kmsg.ApiVersionsResponse // the response that resp is built from; nil: the broker has not answered
	finalizedEpoch int64                     // epoch of the finalized version that resp is built from
}

// announcement returns the ApiVersions response that the connections of the port share. It rebuilds that response if the broker's
// ApiVersions response or kcoord's finalized version has changed.
func (c *directConn) announcement() *announcement {
	broker, finalized := c.brokerVersions(), c.srv.finalized()
	epoch := int64(0)
	if finalized != nil {
		epoch = finalized.Epoch
	}
	if a := c.port.announced.Load(); a != nil && a.brokerResponse == broker && a.finalizedEpoch == epoch {
		return a
	}
	a := newAnnouncement(c.announcedAPIs(broker), broker)
	a.finalizedEpoch = epoch
	if c.srv.meansCluster() {
		a.addClusterFeatures(c.srv.transactionVersion(finalized))
	} else {
		a.addOwnFeatures(finalized, c.srv.transactionVersion(finalized))
	}
	if c.srv.o.Embedded {
		a.hideFromJava()
		a.addOldLeaderEpochs()
	}
	c.port.announced.Store(a)
	return a
}

// announcedAPIs returns the entries of the dispatch table that the client's port serves. The argument broker may be nil.
func (c *directConn) announcedAPIs(broker *kmsg.ApiVersionsResponse) []call.API {
	apis := slices.Clone(c.srv.apis)
	if !c.forwardsOpaque() {
		return slices.DeleteFunc(apis, func(a call.API) bool { return a.IsOpaque })
	}
	for i := range apis {
		if a := &apis[i]; broker != nil && isOfReplication(a.Key) {
			a.Max = cluster.MaxVersion(broker, a.Key)
		}
	}
	return apis
}

// brokerVersions returns the ApiVersions response of the broker that the client's port stands for. The brokers of a
// cluster may have different versions.
func (c *conn) brokerVersions() *kmsg.ApiVersionsResponse {
	up := c.srv.o.Upstream
	if n := up.Node(c.port.node); n != nil {
		return n.Versions(c.Context())
	}
	return up.Versions()
}

// apiVersionsResponse copies the shared response, because each client gets it in the version of its request.
func apiVersionsResponse(k *call.Call, resp group.Response, _ error) kmsg.Response {
	out := resp.(*announcement).resp
	if k.Version < 4 { // in these versions, clients cannot read a MinVersion of 0 (KAFKA-17011)
		out.SupportedFeatures = slices.DeleteFunc(slices.Clone(out.SupportedFeatures), func(f kmsg.ApiVersionsResponseSupportedFeature) bool {
			return f.MinVersion == 0
		})
	}
	return &out
}

// apiVersionsWithInstance builds the ApiVersions response for a client that is another kcoord process. Unlike the response for
// ordinary clients, it contains the id of this process and a separate copy of the broker's features.
func (c *directConn) apiVersionsWithInstance(k *call.Call, resp group.Response, err error) kmsg.Response {
	out := apiVersionsResponse(k, resp, err).(*kmsg.ApiVersionsResponse)
	upstream.SetInstance(out, c.srv.o.Instance)
	if q := c.srv.o.Quorum; q != nil {
		role := q.Role()
		upstream.SetHasLeader(out, role.Node != nil || role.Leader != nil)
		upstream.SetNode(out, q.NodeID())
	}
	features.AttachBroker(out, resp.(*announcement).brokerResponse, c.srv.meansCluster())
	return out
}

// newAnnouncement combines the APIs that kcoord serves with those of the broker. brokerResponse is nil until the broker has
// answered.
//
// The announced versions must not depend on a feature or a setting. A client reads the features on one connection, but the
// versions on each connection, so it may combine announcements from different times. For example, it could use transaction
// version 2 with Produce 11. Its records would then not be part of its transaction.
func newAnnouncement(apis []call.API, brokerResponse *kmsg.ApiVersionsResponse) *announcement {
	a := &announcement{brokerResponse: brokerResponse, resp: kmsg.NewApiVersionsResponse()}
	for i := range apis {
		l := &apis[i]
		minVersion, maxVersion := l.Min, l.Max
		if (!l.IsLocal() || l.Optional) && brokerResponse != nil {
			first, last := cluster.Versions(brokerResponse, l.Key)
			if last < 0 {
				continue
			}
			maxVersion = min(maxVersion, last)
			if first > l.Current { // keep the old versions only if the broker serves l.Current, because kcoord translates them to that version
				minVersion = max(minVersion, first)
			}
		} else if l.Optional {
			continue
		}
		if minVersion <= maxVersion {
			a.resp.ApiKeys = append(a.resp.ApiKeys, apiRange(l.Key, minVersion, maxVersion))
		}
	}
	return a
}

// addOldLeaderEpochs announces OffsetForLeaderEpoch from version 0. kcoord translates versions 0 and 1 to version 2, which the
// embedded broker serves but does not announce.
func (a *announcement) addOldLeaderEpochs() {
	for i := range a.resp.ApiKeys {
		if v := &a.resp.ApiKeys[i]; v.ApiKey == int16(kmsg.OffsetForLeaderEpoch) {
			v.MinVersion = 0
		}
	}
}

// hideFromJava removes some API versions from the response. In these versions, the embedded broker sends null instead
// of a list, and Kafka's Java clients and tools fail with a NullPointerException. If DescribeTopicPartitions is
// missing, they use Metadata.
func (a *announcement) hideFromJava() {
	const lastWithoutConfigs = 4
	a.resp.ApiKeys = slices.DeleteFunc(a.resp.ApiKeys, func(v kmsg.ApiVersionsResponseApiKey) bool {
		return v.ApiKey == int16(kmsg.DescribeTopicPartitions)
	})
	for i := range a.resp.ApiKeys {
		if v := &a.resp.ApiKeys[i]; v.ApiKey == int16(kmsg.CreateTopics) {
			v.MaxVersion = min(v.MaxVersion, lastWithoutConfigs)
		}
	}
}

func apiRange(key kmsg.Key, minVersion, maxVersion int16) kmsg.ApiVersionsResponseApiKey {
	v := kmsg.NewApiVersionsResponseApiKey()
	v.ApiKey, v.MinVersion, v.MaxVersion = key.Int16(), minVersion, maxVersion
	return v
}
