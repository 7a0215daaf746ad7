package server

import (
	"cmp"
	"context"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/server/clientpath"
)

// tryTakenPorts runs a TLS handshake at each port that kcoord has taken from its broker, and adds the failures to c. The regular
// connection test does not suffice: it skips the listener for replication, and cannot tell a broken port from one that refuses
// kcoord's account.
func (s *server) tryTakenPorts(ctx context.Context, c *adminpb.NodeCondition) {
	if c.GetBrokersUnknown() != "" { // the ports turn clients away while the broker is down, and c already says so
		return
	}
	ctx, cancel := context.WithTimeout(ctx, conditionTimeout/2)
	defer cancel()
	for _, l := range s.clientListeners {
		if l.shared == nil || l.TLS == nil || !l.hasPort() {
			continue
		}
		result := clientpath.TryHandshake(ctx, l.Name+" on "+l.address(), l.socket.Addr().String(), l.TLS.Probe)
		c.PathUnknown = cmp.Or(c.GetPathUnknown(), result.Unknown)
		for _, f := range result.Faults {
			c.PathFaults = append(c.PathFaults, &adminpb.PathFault{Text: f.Text, Severe: f.IsSevere})
		}
	}
}
