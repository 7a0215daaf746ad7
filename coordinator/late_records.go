package coordinator

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/coordinator/internal/adoption/brokertxns"
	"github.com/kcoord/kcoord/coordinator/internal/laterecords"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/wait"
)

func (n *Node) newLooker() *laterecords.Looker {
	return laterecords.New(n.ctx, laterecords.Options{
		Brokers: n.o.Brokers, Epoch: n.markers.Epoch, Report: n.reportToShard, Log: n.o.Log,
		AtBroker: func(ctx context.Context, id string, p txn.ProducerID) (txn.Epoch, txn.Topics, error) {
			if err := n.owners.Check(); err != nil {
				return 0, nil, err
			}
			return brokertxns.Partitions(ctx, n.owners.Cluster.Coordinator, id, p)
		},
	})
}

// noteDoubt implements brokertxns.Options.NoteDoubt.
func (n *Node) noteDoubt(r txn.NoteDoubt) error {
	resp, err := n.awaitStoredTxn(r)
	result, _ := resp.(txn.Result)
	return cmp.Or(err, kerr.ErrorForCode(result.Code))
}

// loadDoubts loads each transactional id that has the record ownership.ProducerChange, because that record lists the partitions
// that may still get a late record. Only loaded ids are checked for late records periodically, and an idle producer would never
// cause its id to be loaded.
func (n *Node) loadDoubts() {
	for {
		if _, err := n.TxnMoveNotes(); err == nil || wait.Sleep(n.ctx, time.Second) != nil {
			return
		}
	}
}
