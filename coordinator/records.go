package coordinator

import (
	"context"
	"errors"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/storage"
)

// StoredRecords visits the Kafka records of a group or transactional id like storage.Log.Load, even if it is in quarantine. It
// sees all writes that were acknowledged before the call. The function visit runs without the shard's lock.
//
// StoredRecords asks no broker. It returns ErrAtBroker only if the node already knows that the broker is the owner.
func (n *Node) StoredRecords(ctx context.Context, name entity.Name, visit func(storage.Offset, storage.Record) error) error {
	// A successful Inspect also proves that this node still leads its quorum.
	status, err := n.Inspect(ctx, name)
	switch {
	case err != nil:
		return err
	case status.Owner == ownership.Broker:
		return ErrAtBroker
	case name.Kind == entity.Txn:
		err = n.txns.Of(name.ID).Stored(name.ID, visit)
	default:
		err = n.groups.Of(name.ID).Stored(name.ID, visit)
	}
	if errors.Is(err, storage.ErrDeposed) || errors.Is(err, storage.ErrClosed) {
		return ErrNotCoordinator
	}
	return err
}
