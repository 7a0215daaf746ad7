package moves

import "context"

// CheckCluster fails if the cluster keeps kcoord from taking any transactional id.
func (m *Txns) CheckCluster(ctx context.Context) error {
	m.checkedAt.Store(nil)
	return m.checkCluster(ctx)
}
