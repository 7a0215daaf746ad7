package kafka

import (
	"github.com/kcoord/kcoord/api/leader"
	"github.com/kcoord/kcoord/coordinator"
)

// The server finds these methods by type assertions. If a signature changed, the server would still compile, and kcoord
// would silently own all names, for example.
var (
	_ ownerSource   = (*coordinator.Node)(nil)
	_ localOwner    = (*coordinator.Node)(nil)
	_ clusterSource = (*coordinator.Node)(nil)
	_ ownerSource   = (*leader.Session)(nil)
)
