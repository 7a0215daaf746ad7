package restored

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// compareTxn decides whether kcoord or the broker owns a transactional id after a restore. The broker gets the id only after
// kcoord has ended the transaction in the restored log, because a decision to commit or abort is final.
func (c *Comparer) compareTxn(ctx context.Context, name entity.Name, p past) (ownership.Owner, error) {
	own, err := c.readTxn(name)
	switch {
	case err != nil:
		return ownership.Nobody, err
	case !own.Exists && p.wasMoving:
		return ownership.Broker, nil
	}
	status, err := c.Owners.Inspect(ctx, name)
	if err != nil {
		return ownership.Nobody, err
	}
	change := status.Records[ownership.ProducerChange]
	there, err := c.txnAtBroker(ctx, name, change != nil)
	switch {
	case isDenied(err), errors.Is(err, cluster.ErrUnsupported):
		// kcoord cannot ask the broker, so it keeps the id. That cannot make a consumer skip records. If the id has a producer at
		// the broker, that producer is fenced like all other producers after a restore.
		return c.uncompared(name, err), nil
	case err != nil || there == nil:
		return ownership.Kcoord, err
	}
	if own.Exists && isLeftOver(there, change) {
		return ownership.Kcoord, nil
	}
	next := txn.Producer{ID: txn.ProducerID(there.ProducerID), Epoch: txn.Epoch(there.ProducerEpoch)}
	result, err := as[txn.Result](c.Txn(txn.Release{TransactionalID: name.ID, Next: next, IsInUse: true}))
	if err != nil || result.Code != 0 {
		return ownership.Nobody, cmp.Or(err, errOpen)
	}
	c.audit(zerolog.InfoLevel, name).Msg("a restored transactional id has been used at the broker, and stays there")
	return ownership.Broker, nil
}

func (c *Comparer) readTxn(name entity.Name) (txn.Explanation, error) {
	own, err := as[txn.Explanation](c.Txn(txn.Explain{TransactionalID: name.ID}))
	if own.Quarantined {
		err = errUnreadable
	}
	return own, err
}

var errOpen = errors.New("its restored transaction has not ended yet")

type brokersTxn = kmsg.DescribeTransactionsResponseTransactionState

// txnAtBroker asks the broker to describe a transactional id. It returns nil if the broker does not know that id.
func (c *Comparer) txnAtBroker(ctx context.Context, name entity.Name, wasThere bool) (*brokersTxn, error) {
	broker, err := c.coordinatorOf(ctx, name, wasThere)
	if broker == nil {
		return nil, err
	}
	resp, err := (&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{name.ID}}).RequestWith(ctx, broker)
	if err != nil || len(resp.TransactionStates) != 1 {
		return nil, cmp.Or(err, errNoAnswer)
	}
	t := &resp.TransactionStates[0]
	if t.ErrorCode == kerr.TransactionalIDNotFound.Code {
		return nil, nil
	}
	return t, kerr.ErrorForCode(t.ErrorCode)
}

// isLeftOver reports whether the broker's state of a transactional id is unchanged since kcoord took the id over or retired it.
// If kcoord had given the id back to the broker, the epoch at the broker would be higher.
func isLeftOver(there *brokersTxn, change []byte) bool {
	if there.State == state.Empty.String() && int64(there.TimeoutMillis) == txn.RetiredTimeout.Milliseconds() {
		return true
	}
	var h struct {
		Formers    []txn.Former `json:"formers"`
		IsAtBroker bool         `json:"atBroker"`
		IsTold     bool         `json:"isTold"` // true if a response told the producer its new producer id; kcoord then did not fence it at the broker
	}
	if json.Unmarshal(change, &h) != nil || h.IsAtBroker || len(h.Formers) == 0 {
		return false
	}
	taken := h.Formers[len(h.Formers)-1]
	is := func(epoch txn.Epoch, status state.Status) bool {
		return there.ProducerID == int64(taken.Producer.ID) && there.ProducerEpoch == int16(epoch) && there.State == status.String()
	}
	return is(taken.Producer.Epoch, taken.Status) || !h.IsTold && is(taken.Producer.Epoch+1, state.Empty)
}
