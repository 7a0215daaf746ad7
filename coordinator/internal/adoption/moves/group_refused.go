package moves

import (
	"errors"

	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// checkCured fails if kcoord has refused transactional commits of a group, and the operator has not yet run `kcoord groups cure`.
// A move drops the record of these commits, so the application's next commit could skip their records.
func (m *Groups) checkCured(id string, status ownership.Status) error {
	for _, label := range []string{membercheck.Label, ownership.Guard} {
		if membercheck.Decode(status.Records[label]).IsInForce(m.TopicIDs) {
			return errors.New("kcoord has refused its transactional commits: " + membercheck.Advice(id))
		}
	}
	return nil
}
