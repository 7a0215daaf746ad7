package coordinator

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/coordinator/txn"
)

// A cluster that was rebuilt may keep its cluster id, because many installations set the id in a file. The new cluster then gives
// out producer ids that kcoord's log already has for other producers. One cluster never gives out a producer id twice, so a
// repeated one shows that the cluster was rebuilt.

// RenewProducerIDs replaces the producer ids that are kept ready, and checks whether the cluster was rebuilt. Call it
// after each new connection to the cluster. It does not wait.
func (n *Node) RenewProducerIDs() { n.producerIDs.renew() }

// unusedIDs returns the producer ids in fresh that no transactional id uses. A cluster never gives out a producer id twice. So if
// a fresh id is already in use, the cluster must have been rebuilt. In that case unusedIDs also retires (permanently fences) all
// producer ids in the log.
func (n *Node) unusedIDs(fresh []txn.ProducerID) ([]txn.ProducerID, error) {
	used := n.idsOf(fresh)
	for producer, id := range used {
		x, err := shards.Ask[txn.Explanation](n.txns.Of(id), txn.Request(txn.Explain{TransactionalID: id}))
		if err != nil {
			return nil, err
		}
		if x.Producer.ID != producer || x.Producer.Epoch.Fences() {
			continue // already retired
		}
		reason := fmt.Sprintf("the cluster was rebuilt: it gave out producer id %d, which transactional id %q has already", producer, id)
		if err := n.RetireProducers(reason); err != nil {
			return nil, err
		}
		break
	}
	return slices.DeleteFunc(fresh, func(id txn.ProducerID) bool { return used[id] != "" }), nil
}

// idsOf returns the transactional ids of producers, by producer id.
func (n *Node) idsOf(producers []txn.ProducerID) map[txn.ProducerID]string {
	list := txn.List{LongerThan: -1}
	for _, id := range producers {
		list.ProducerIDs = append(list.ProducerIDs, int64(id))
	}
	ids := map[txn.ProducerID]string{}
	if len(producers) == 0 {
		return ids
	}
	for _, s := range n.txns {
		r, err := shards.Ask[*kmsg.ListTransactionsResponse](s, txn.Request(list))
		if err != nil {
			continue
		}
		for _, t := range r.TransactionStates {
			ids[txn.ProducerID(t.ProducerID)] = t.TransactionalID
		}
	}
	return ids
}
