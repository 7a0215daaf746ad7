package kafka

import (
	"bytes"
	"errors"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/internal/txns"
	"github.com/kcoord/kcoord/api/kafka/wire"
)

// Brokers reach each other through their sidecars, and often choose a version without asking for ApiVersions. So a sidecar
// forwards opaque requests, which are the requests that its broker serves and that kcoord need not read. It forwards them on the
// sender's own connection to the broker, after the sender has logged in. A gateway forwards no opaque requests, because their
// responses may contain addresses.

// unknownKey is the key of the dispatch table's fallback entry, which stands for all APIs without their own entry.
const unknownKey kmsg.Key = -1

// opaqueAPIs are the entries of the dispatch table that only a sidecar serves. In a cluster with ZooKeeper, the brokers and their
// controller send these requests.
var opaqueAPIs = []call.API{
	{Key: kmsg.LeaderAndISR, Max: 7, Optional: true},
	{Key: kmsg.StopReplica, Max: 4, Optional: true},
	{Key: kmsg.UpdateMetadata, Max: 8, Optional: true},
	{Key: kmsg.ControlledShutdown, Max: 3, Optional: true},

	// A broker asks for the versions of the following APIs only once for each connection. So a sidecar announces these APIs even
	// before it knows which versions its own broker supports.
	{Key: kmsg.AlterPartition, Max: 3},
	{Key: kmsg.AllocateProducerIDs, Max: 0},
	{Key: kmsg.Envelope, Max: 0},

	{Key: unknownKey, Max: -1, Optional: true},
}

// isOfReplication reports whether brokers use an API to replicate partitions. For such an API, a sidecar announces all versions
// that its broker supports.
func isOfReplication(key kmsg.Key) bool {
	return key == kmsg.Fetch || key == kmsg.ListOffsets || key == kmsg.OffsetForLeaderEpoch
}

// forwardsOpaque reports whether the client has connected to the sidecar of a broker.
func (c *directConn) forwardsOpaque() bool {
	return c.port.listener.Gateway == nil && !c.srv.o.Embedded
}

// forwardOpaque forwards a request of n bytes whose API or version kcoord does not understand. If the request must not be
// forwarded, it returns an error with the reason.
func (c *directConn) forwardOpaque(a *call.API, h *wire.Header, n int) error {
	switch isAllowed, err := c.mayForwardOpaque(a, h); {
	case err != nil:
		return err
	case !isAllowed && a.IsOpaque:
		return &unsupported{errUnknownAPI, h.Key, h.Version}
	case !isAllowed:
		return &unsupported{errVersion, h.Key, h.Version}
	case a.Key == kmsg.Envelope:
		return c.forwardEnvelope(a, h, n)
	}
	return c.forward(a, h, n, false, nil)
}

func (c *directConn) mayForwardOpaque(a *call.API, h *wire.Header) (bool, error) {
	if !c.forwardsOpaque() || c.isStranger() {
		return false, nil
	}
	b, err := c.in.Peek(h.Size)
	if err != nil || mustUnderstand(a, h.Version, b[wire.MinHeaderSize:]) {
		return false, err
	}
	if !c.isIdentified() {
		if err := c.identify(a, h); err != nil {
			return false, err
		}
	}
	switch first, last, err := c.BrokerVersions(kmsg.Key(h.Key)); {
	case errors.Is(err, kerr.UnsupportedVersion):
		return false, nil
	case err != nil, h.Version < first, h.Version > last:
		return false, err
	case a.Key == unknownKey:
		return c.mayActAsBroker()
	}
	return true, nil
}

// mustUnderstand reports whether kcoord has to read a request before the broker gets it.
func mustUnderstand(a *call.API, version int16, clientID []byte) bool {
	switch a.Key {
	case kmsg.WriteTxnMarkers: // markers from a broker's own coordinator do not concern kcoord's groups
		return !bytes.HasSuffix(clientID, []byte(txns.BrokerSenderSuffix))
	case kmsg.Envelope:
		return version > a.Max
	case kmsg.DeleteTopics:
		return true
	}
	return !a.IsForwarded()
}

// mayActAsBroker reports whether the client has CLUSTER_ACTION. kcoord demands this right for APIs that it does not know, because
// such an API might write records or change a group. A client with this right gains no new power through these APIs, because it
// can already end any transaction. Ordinary clients do not need them, because kcoord never announces them.
func (c *conn) mayActAsBroker() (bool, error) {
	if !c.kind.Authorizes() {
		return true, nil
	}
	denied, err := c.Denied(access.ClusterAction, []string{access.Cluster})
	return err == nil && !denied[access.Cluster], err
}

// forwardEnvelope forwards an Envelope if kcoord would also forward the request inside it. During a migration to KRaft,
// brokers send their clients' admin requests to the controller in this way.
func (c *directConn) forwardEnvelope(a *call.API, h *wire.Header, n int) error {
	header := *h
	b, err := c.gather(a, &header, n)
	if err != nil {
		return err
	}
	body := kbin.Reader{Src: b[header.Size:]}
	inner := body.CompactBytes()
	if len(inner) < wire.MinHeaderSize {
		return wire.ErrMalformed
	}
	header.Parse(inner)
	if wrapped := c.srv.table[kmsg.Key(header.Key)]; wrapped != nil && wrapped.IsForwarded() && !wrapped.IsOpaque {
		return c.forward(a, h, n, false, nil)
	}
	k, err := c.begin(a, h, 0, false)
	if err != nil {
		return err
	}
	return c.handle(k, refuseEnvelope, nil, n, 0)
}

// refuseEnvelope answers an Envelope with an error. If kcoord closed the connection instead, the sending broker would keep
// retrying the request, and its other requests would wait behind it.
func refuseEnvelope(k *call.Call, _ []byte) error {
	k.CountError(kerr.InvalidRequest.Code)
	k.CompleteWith(&kmsg.EnvelopeResponse{ErrorCode: kerr.InvalidRequest.Code})
	return nil
}
