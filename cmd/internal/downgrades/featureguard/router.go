package featureguard

import (
	"context"

	"github.com/kcoord/kcoord/api/kafka"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/model/features"
)

// Scope is the setting features.scope.
type Scope interface {
	// MeansCluster reports whether the feature levels in ApiVersions and UpdateFeatures are those of the whole cluster, and not
	// only those of kcoord's records. The argument prefersCluster is the default answer, which is stored with kcoord's data.
	MeansCluster(prefersCluster bool) bool
}

// Router passes the requests of a Kafka listener to the Service of the node that coordinates.
type Router struct {
	Local     *Service
	Quorum    kafka.Quorum // nil if kcoord runs alone
	Scope     Scope
	Finalized func() upgrade.Finalized
}

// MeansCluster implements features.Guard.
func (r Router) MeansCluster() bool { return r.Scope.MeansCluster(r.Finalized().PrefersCluster) }

// Do implements features.Guard.
func (r Router) Do(ctx context.Context, c features.Call) (refusal string, err error) {
	if r.Quorum != nil {
		if leader := r.Quorum.Role().Leader; leader != nil {
			return leader.GuardFeatures(ctx, c)
		}
	}
	return r.Local.Do(ctx, c)
}
