package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/internal/model/features"
	"github.com/kcoord/kcoord/metadataversion"
)

// Admin clients send UpdateFeatures to the controller that Metadata names, which is a random broker. If only some brokers have a
// sidecar, the request could therefore bypass kcoord's guard against downgrades. To prevent that, a sidecar names its own broker
// as the controller if a Metadata request asks for no topics.
//
// With ZooKeeper, the sidecar leaves the controller's id unchanged, because only the real controller creates topics there. The
// sidecar recognizes a ZooKeeper cluster by its missing metadata.version.

// brokersOnly replaces the Metadata entry of the dispatch table for a request that asks only for the brokers.
var brokersOnly = &call.API{Key: kmsg.Metadata, Max: 13, Flexible: 9, Handle: onDirect((*directConn).nameOwnBrokerAsController)}

// maxBrokersOnlyBytes is an upper bound for the size of the fields of a Metadata request that asks for no topics.
const maxBrokersOnlyBytes = 16

// isBrokersOnly reports whether a request of n bytes is a Metadata request without topics that brokersOnly must handle.
func (c *directConn) isBrokersOnly(a *call.API, h *wire.Header, n int) (bool, error) {
	if a.Key != kmsg.Metadata || h.Version < 4 || n > min(h.Size+maxBrokersOnlyBytes, freeElements) || !c.srv.hasDataBrokers() {
		return false, nil
	}
	if versions := c.brokerVersions(); versions == nil || features.Level(versions, metadataversion.FeatureName) == 0 {
		return false, nil
	}
	header := *h
	b, err := c.gather(a, &header, n)
	if err != nil {
		return false, err
	}
	req := &kmsg.MetadataRequest{Version: h.Version}
	return req.ReadFrom(b[header.Size:n]) == nil && req.Topics != nil && len(req.Topics) == 0, nil
}

func (c *directConn) nameOwnBrokerAsController(k *call.Call, body []byte) error {
	req := &kmsg.MetadataRequest{Version: k.Version}
	if req.ReadFrom(body) != nil {
		return wire.ErrMalformed
	}
	answer, err := c.AskBroker().Ask(req)
	if err != nil {
		return err
	}
	resp := answer.(*kmsg.MetadataResponse)
	own, _ := c.srv.o.Upstream.Cluster()
	for _, b := range resp.Brokers {
		if b.NodeID == own.NodeID && resp.ControllerID >= 0 {
			resp.ControllerID = own.NodeID
		}
	}
	k.CompleteWith(resp)
	return nil
}
