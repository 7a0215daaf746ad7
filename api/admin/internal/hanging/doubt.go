package hanging

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// SearchDoubts updates the stored list of transactions in doubt. These are open transactions whose decision may have been lost
// when kcoord's log was restored. SearchDoubts adds the hanging transactions of the producers that kcoord has forgotten in the
// restore. An error means that the list may be incomplete.
func (f *Finder) SearchDoubts(ctx context.Context, doubts coordinator.Doubts) error {
	search, err := doubts.SearchDoubts(ctx)
	if err != nil {
		return err
	}
	var partitions inspect.Selection
	for _, suspect := range search.Suspects {
		for _, t := range suspect.Topics {
			partitions = append(partitions, entity.TopicPartitions{Topic: txn.NameAtBroker(t.Name), Partitions: t.Partitions})
		}
	}
	var found []Txn
	var failed []string
	if len(partitions) > 0 {
		if found, failed, err = f.Find(ctx, partitions); err != nil {
			return errors.New(status.Convert(err).Message())
		}
	}
	for topic, partition := range search.Unavailable.All() {
		failed = append(failed, fmt.Sprintf("%s-%d has not answered", txn.NameAtBroker(topic), partition))
		break
	}
	confirmed := map[txn.ProducerID]coordinator.InDoubt{}
	for _, h := range found {
		// Skip the producers whose coordinator is the broker, because they may still be running. If kcoord listed their
		// transactions as in doubt, an operator might end one. The markers would then fence its producer forever.
		p := txn.Producer{ID: txn.ProducerID(h.ProducerID), Epoch: txn.Epoch(h.ProducerEpoch)}
		if suspect, is := search.Suspects[p.ID]; is && !h.IsAtBroker {
			topics := confirmed[p.ID].Topics.With(txn.Topics{{Name: txn.NameInTxn(h.Topic), Partitions: []int32{h.Partition}}})
			confirmed[p.ID] = coordinator.InDoubt{TransactionalID: h.TransactionalID, Producer: p, Topics: topics, MayBeCommit: suspect.MayBeCommit}
		}
	}
	if err := doubts.ConfirmDoubts(slices.Collect(maps.Values(confirmed)), len(failed) == 0); err != nil || len(failed) == 0 {
		return err
	}
	return errors.New(failed[0])
}
