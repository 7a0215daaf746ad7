package sidecars

import (
	"slices"
	"time"
)

// handoverWindow is how long a broker counts as stopping after it has left the in-sync replicas. A broker that still responds
// after this time is not stopping, but only lagging.
const handoverWindow = 2 * time.Second

// Handover decides when the leader of a quorum resigns because its broker stops. In a clean shutdown, a broker leaves the in-sync
// replicas before it disappears from Metadata. If its sidecar resigns between these two events, clients learn of the new
// coordinator while Metadata still lists the old one, as in Kafka.
//
// A cluster in which some brokers have no sidecar needs no handover. There, the clients follow the partition leaders instead of
// the quorum's leader.
type Handover struct {
	Layout *Layout

	inSyncAt time.Time
}

// Successors returns the brokers whose sidecars may take over from this one, or nil if no handover is due. Call it regularly, and
// pass the node id of this sidecar's broker.
func (h *Handover) Successors(now time.Time, broker int32) []int32 {
	f := h.Layout.Facts()
	if f == nil {
		return nil
	}
	if slices.Contains(f.InSync, broker) {
		h.inSyncAt = now
		return nil
	}
	if now.Sub(h.inSyncAt) >= handoverWindow || h.Layout.SeesDataBrokers() {
		return nil
	}
	return f.InSync
}
