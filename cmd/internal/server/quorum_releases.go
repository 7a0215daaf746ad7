package server

import (
	"fmt"
	"slices"
	"time"

	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage/quorum"
)

// maxObserverSilence is how long a silent observer counts as running.
const maxObserverSilence = time.Minute

// checkChange refuses a change of kcoord's version that the release of a member cannot follow.
func (q *quorumNode) checkChange(to metadataversion.Target) error {
	if err := q.checkVersion(to); err != nil {
		return err
	}
	const feature = metadataversion.TransactionVersion
	if to.Levels[feature] == q.Finalized().Levels[feature] {
		return nil
	}
	return q.checkTxnVersionChange()
}

// checkTxnVersionChange fails if a voter or a running observer could lose records when transaction.version changes.
func (q *quorumNode) checkTxnVersionChange() error {
	<-q.opened
	members := slices.Clone(q.replica.Status().Voters)
	described, _ := q.describe() // a node that does not lead cannot make the change
	for _, o := range described.Observers {
		if time.Since(o.LastFetch) < maxObserverSilence {
			members = append(members, o.Member)
		}
	}
	return checkTxnVersionReleases(members)
}

func checkTxnVersionReleases(members []quorum.Member) error {
	for _, m := range members {
		i := infoOf(m)
		if i.Port != 0 && i.Key == "" { // nodes have keys since 0.4.0
			return fmt.Errorf("node %d runs kcoord 0.3.0 or older, which can lose records when transaction.version changes: upgrade that node first", m.Node)
		}
	}
	return nil
}
