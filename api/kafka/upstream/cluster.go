package upstream

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ErrOtherCluster means that a broker does not belong to the cluster that kcoord serves. Even topics with the same
// names are different ones there.
var ErrOtherCluster = errors.New("the broker belongs to another cluster")

// Cluster identifies the cluster and the broker behind kcoord.
type Cluster struct {
	ID     string
	NodeID int32 // node id of the broker behind kcoord; -1 if it is unknown, and in gateway mode
}

// Cluster returns the latest known cluster, even while the broker cannot be reached. It returns false if none is known
// yet.
func (b *Broker) Cluster() (Cluster, bool) {
	if c := b.cluster.Load(); c != nil {
		return *c, true
	}
	return Cluster{}, false
}

// CheckSameCluster returns an error unless kcoord serves the cluster with this id.
func (b *Broker) CheckSameCluster(id string) error {
	if err := b.awaitCluster(context.Background()); err != nil {
		return err
	}
	if c, _ := b.Cluster(); c.ID != id {
		return ErrOtherCluster
	}
	return nil
}

// checkCluster checks that a response comes from the cluster that kcoord serves.
func (b *Broker) checkCluster(resp *kmsg.MetadataResponse) error {
	if resp.ClusterID == nil || *resp.ClusterID == b.topics.cluster {
		b.refusals = 0
		return nil
	}
	err := b.o.CheckCluster(*resp.ClusterID)
	if err == nil && b.topics.cluster == "" {
		b.topics.cluster, b.refusals = *resp.ClusterID, 0
		return nil
	}
	if err == nil {
		err = ErrOtherCluster
	}
	if b.refusals++; b.refusals >= len(b.addresses()) {
		b.o.OnWrongCluster(err)
	}
	return err
}

// checkStartingBroker checks and stores the cluster id of a sidecar's broker while that broker's Metadata still lists no brokers.
// The sidecar cannot wait for the list. With ZooKeeper, the broker gets the list from the controller, and the controller's
// requests may have to pass through this sidecar.
func (b *Broker) checkStartingBroker(resp *kmsg.MetadataResponse) error {
	if _, known := b.Cluster(); known || b.gateway() || resp.ClusterID == nil || *resp.ClusterID == "" {
		return nil
	}
	if err := b.checkCluster(resp); err != nil {
		return err
	}
	b.cluster.Store(&Cluster{ID: *resp.ClusterID, NodeID: -1})
	return nil
}

// awaitClusterID is like awaitCluster. But on a sidecar it returns at once if the broker has already reported the cluster id,
// even if no refresh of the metadata has completed.
func (b *Broker) awaitClusterID(ctx context.Context) error {
	if _, known := b.Cluster(); known && !b.gateway() {
		return nil
	}
	return b.awaitCluster(ctx)
}

// assumeLastCluster lets a sidecar forward requests although its own account has not been able to log in since the start. Each
// client's connection still checks that the broker belongs to this cluster.
func (b *Broker) assumeLastCluster() {
	if b.o.LastCluster != "" {
		b.cluster.CompareAndSwap(nil, &Cluster{ID: b.o.LastCluster, NodeID: -1})
	}
}

// setCluster stores the cluster and its brokers from a response.
func (b *Broker) setCluster(ctx context.Context, resp *kmsg.MetadataResponse) {
	c := &Cluster{NodeID: -1}
	if resp.ClusterID != nil {
		c.ID = *resp.ClusterID
	}
	if b.gateway() {
		b.cluster.Store(c)
		b.setNodes(ctx, resp.Brokers)
		return
	}
	switch {
	case b.o.NodeID != nil:
		c.NodeID = *b.o.NodeID
	case len(resp.Brokers) == 1:
		c.NodeID = resp.Brokers[0].NodeID
	default:
		for _, br := range resp.Brokers {
			if hostPort(br.Host, br.Port) == cmp.Or(b.o.Advertised, b.o.Addr) {
				c.NodeID = br.NodeID
			}
		}
	}
	b.neighbours = nil
	for _, br := range resp.Brokers {
		if addr := hostPort(br.Host, br.Port); br.NodeID == c.NodeID {
			b.localAddr.Store(&addr)
		} else {
			b.neighbours = append(b.neighbours, addr)
		}
	}
	b.cluster.Store(c)
	b.warnOfBypass(resp, c)
}

// unknownBroker is used instead of an address if the broker behind kcoord is not known.
const unknownBroker = "?"

// warnOfBypass logs a warning if clients may bypass kcoord. Some clients take only the coordinator's node id, and look up its
// address in Metadata. So the broker must advertise kcoord's address. warnOfBypass logs only when its result changes.
func (b *Broker) warnOfBypass(resp *kmsg.MetadataResponse, c *Cluster) {
	bypass := ""
	if c.NodeID < 0 {
		bypass = unknownBroker
	}
	for _, br := range resp.Brokers {
		if at := hostPort(br.Host, br.Port); br.NodeID == c.NodeID && b.o.Advertised != "" && at != b.o.Advertised {
			bypass = at
		}
	}
	if bypass == b.bypassAddr {
		return
	}
	b.bypassAddr = bypass
	switch {
	case b.o.Advertised == "" && bypass == "":
		b.o.Log.Info().Int32("node", c.NodeID).Msg("the node id of the broker is known now")
	case b.o.Advertised == "":
		b.o.Log.Warn().Str("upstream", b.o.Addr).Msg("the node id of the broker behind kcoord is unknown, so clients cannot find the coordinator: set node.id")
	case bypass == "":
		b.o.Log.Info().Str("kcoord", b.o.Advertised).Int32("node", c.NodeID).Msg("the broker now advertises kcoord's address")
	case bypass == unknownBroker:
		b.o.Log.Warn().Str("kcoord", b.o.Advertised).Int("brokers", len(resp.Brokers)).
			Msg("no broker advertises kcoord's address, so clients cannot find the coordinator: set advertised.listeners of the broker behind kcoord to kcoord's address, or set node.id to its node id")
	default:
		b.o.Log.Warn().Str("broker", bypass).Str("kcoord", b.o.Advertised).Int32("node", c.NodeID).
			Msg("the broker does not advertise kcoord's address, so clients may bypass kcoord: set its advertised.listeners to kcoord's address")
	}
}
