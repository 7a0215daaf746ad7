package featureguard

import (
	"context"

	"github.com/kcoord/kcoord/api/kafka"
	"github.com/kcoord/kcoord/internal/model/features"
)

// Router passes the requests of a Kafka listener to the Service of the node that coordinates.
type Router struct {
	Local  *Service
	Quorum kafka.Quorum // nil if kcoord runs alone
}

// Do implements features.Guard.
func (r Router) Do(ctx context.Context, c features.Call) (refusal string, err error) {
	if r.Quorum != nil {
		if leader := r.Quorum.Role().Leader; leader != nil {
			return leader.GuardFeatures(ctx, c)
		}
	}
	return r.Local.Do(ctx, c)
}
