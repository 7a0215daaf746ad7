package moves

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// These statuses apply only to a Retirement.
const (
	Retired Status = "retired"
	Skipped Status = "skipped" // the id may have been used since RetireCommand.UnusedSince
)

// RetireCommand is an operator's declaration that transactional ids will not be used again.
type RetireCommand struct {
	By          txn.Client
	User        string
	UnusedSince time.Time // if set, ids that may have been used since this time are skipped
	DryRun      bool
}

// Retirement is the plan or the result for one id.
type Retirement struct {
	ID       string
	Status   Status // Planned, Retired, Unchanged, Skipped or Refused
	Detail   string // the reason of a refusal, or why a retired id has not moved
	Owner    ownership.Owner
	State    string
	LastUsed time.Time // zero: unknown
}

var errRetiresOpen = errors.New("its transaction is open: wait until it has ended, or see `kcoord txns describe`")

// Retire retires the given ids, and calls report for each of them. If ctx ends, it skips the ids that it has not started on.
func (m *Txns) Retire(ctx context.Context, ids []string, c RetireCommand, report func(Retirement)) error {
	var mu sync.Mutex
	return each(ctx, ids, txnsAtOnce, func(ctx context.Context, id string) error {
		r := Retirement{ID: id}
		if err := m.retire(ctx, c, &r); err != nil {
			r.Status, r.Detail = Refused, refusalText(err)
		}
		mu.Lock()
		defer mu.Unlock()
		report(r)
		return nil
	})
}

func (m *Txns) retire(ctx context.Context, c RetireCommand, r *Retirement) error {
	answer, err := m.Owners.Owner(ctx, ownership.Question{Name: txnName(r.ID)})
	if errors.Is(err, ownership.ErrHeld) {
		return ownership.ErrMoving
	} else if err != nil {
		return err
	}
	f, err := m.describeAt(ctx, answer.Owner, r.ID)
	if err != nil {
		return err
	}
	notes, err := m.note(txn.NoteMove{TransactionalID: r.ID})
	if err != nil {
		return err
	}
	r.Owner, r.State, r.LastUsed = answer.Owner, f.status.String(), f.updated
	if r.Owner == ownership.Broker {
		r.LastUsed = notes.LastUseAtBroker(f.producer, f.started)
	}
	isMoveDue := notes.WaitsFor != ownership.Nobody && notes.WaitsFor != r.Owner
	switch {
	case notes.IsRetired(f.producer) && !isMoveDue:
		r.Status = Unchanged
		return nil
	case !c.UnusedSince.IsZero() && (r.LastUsed.IsZero() || r.LastUsed.After(c.UnusedSince)):
		r.Status = Skipped
		return nil
	case f.status.Open():
		return errRetiresOpen
	}
	if err := m.fenceAll(ctx, c, r); err != nil || c.DryRun {
		r.Status = Planned
		return err
	}
	r.Status = Retired
	if isMoveDue {
		move := txnMove{Txns: m, TxnCommand: TxnCommand{To: notes.WaitsFor}, id: r.ID, report: func(Report) {}}
		if moved := move.run(ctx); moved.Status == Refused {
			r.Detail = "its move has failed: " + moved.Detail
		} else if moved.Status != Waiting {
			r.Owner = notes.WaitsFor
		}
	}
	return nil
}

// fenceAll fences the producers of a transactional id, first at the broker and then at kcoord. With this order, running an
// interrupted command again completes it.
func (m *Txns) fenceAll(ctx context.Context, c RetireCommand, r *Retirement) error {
	atBroker, err := m.retireAtBroker(ctx, r, c.DryRun)
	if err != nil || c.DryRun {
		return err
	}
	err = m.apply(txn.RetireID{
		Client: c.By, User: c.User, TransactionalID: r.ID, IsAtBroker: r.Owner == ownership.Broker, AtBroker: atBroker, LastUsed: r.LastUsed,
	})
	if errors.Is(err, kerr.ConcurrentTransactions) {
		return errors.New("a transaction or a move has just begun: see `kcoord txns list`")
	}
	return err
}

// retireAtBroker fences the producers of a transactional id at the broker. The broker keeps a record of the id even after kcoord
// has taken the id over. retireAtBroker returns the producer that this record has afterwards, or NoProducer if there is no
// record.
//
// The broker's record also stores the transaction version of the id's latest transaction, and InitProducerId does not reset it.
// After a downgrade to transaction.version 0, the broker cannot write such a record, so no producer could start with the id. Only
// a transaction of the older protocol resets the stored version, so retireAtBroker runs an empty one.
func (m *Txns) retireAtBroker(ctx context.Context, r *Retirement, isDryRun bool) (txn.Producer, error) {
	if m.Owners.Cluster == nil {
		return state.NoProducer, nil
	}
	f, err := m.describeAtBroker(ctx, r.ID)
	switch {
	case errors.Is(err, errNoTxn), errors.Is(err, cluster.ErrUnsupported) && r.Owner == ownership.Kcoord: // if the broker is too old to describe transactional ids, kcoord cannot have taken this id over from it
		return state.NoProducer, nil
	case err != nil:
		return state.NoProducer, err
	case f.status.Open():
		return state.NoProducer, errors.New("a transaction with this id is open at the broker: wait until it has ended")
	}
	if err := m.checkWrite(ctx, r.ID); err != nil || isDryRun {
		return state.NoProducer, err
	}
	timeout := min(max(f.timeout, time.Second), initTimeout) // short, so that the broker soon aborts the empty transaction if kcoord crashes
	own, err := m.initAtBroker(ctx, r.ID, state.NoProducer, timeout)
	if err != nil {
		return own, err
	}
	if err := m.abortEmptyTxn(ctx, r.ID, own); err != nil {
		return own, fmt.Errorf("its producers are fenced, but the broker has not reset its transaction version, so run the command again: %w", err)
	}
	// Send InitProducerId once more. Otherwise, if a fenced producer sent an abort, the broker would mistake it for a retry of
	// kcoord's abort, and would tell that producer the current epoch.
	return m.initAtBroker(ctx, r.ID, state.NoProducer, txn.RetiredTimeout)
}

// abortEmptyTxn begins and aborts a transaction at the broker, with the protocol from before transaction version 2. The
// transaction has no partitions, so kcoord needs no right on a topic.
func (m *Txns) abortEmptyTxn(ctx context.Context, id string, p txn.Producer) error {
	broker := cluster.CoordinatorOf(m.Owners.Cluster, txnName(id))
	add := &kmsg.AddPartitionsToTxnRequest{Version: 2, TransactionalID: id, ProducerID: int64(p.ID), ProducerEpoch: int16(p.Epoch)}
	if _, err := add.RequestWith(ctx, broker); err != nil { // the response has no error code without partitions; a failure shows in the EndTxn below
		return err
	}
	end := &kmsg.EndTxnRequest{Version: 2, TransactionalID: id, ProducerID: int64(p.ID), ProducerEpoch: int16(p.Epoch)}
	resp, err := end.RequestWith(ctx, broker)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}
