package moves

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/wait"
)

// These are the phases of a transactional id's move. The id's requests wait during all of them.
const (
	phaseCheck   ownership.Phase = "check"
	phaseFence   ownership.Phase = "fence"
	phaseAdopt   ownership.Phase = "adopt"
	phaseInit    ownership.Phase = "init"
	phaseRelease ownership.Phase = "release"
)

// produceDelay is a short wait after kcoord has begun to hold back the requests of a transactional id. It lets a Produce that was
// forwarded just before reach the broker, because in transaction version 2 a Produce begins a transaction. If the Produce arrives
// even later, fencing the producer aborts or refuses it.
const produceDelay = 100 * time.Millisecond

// firstEpoch is the lowest epoch of a producer that a move issues. Epoch 0 tells a client that the id was unused.
const firstEpoch txn.Epoch = 1

// txnData is stored with a move, as JSON.
type txnData struct {
	Former  txn.Former    `json:"former"`
	Timeout time.Duration `json:"timeout"`
	Next    txn.Producer  `json:"next"`
	// IsDue means that the move was postponed until the producer sends a request, and that this request has arrived. The producer
	// is still waiting for the response. Without the move, that response would contain Former.Producer.
	IsDue bool `json:"due,omitempty"`
}

func nextTxnPhase(phase ownership.Phase, d txnData) ownership.Move {
	encoded, _ := json.Marshal(d) // cannot fail for these types
	return ownership.Move{Phase: phase, Data: encoded}
}

func lastTxnPhase(owner ownership.Owner, problem error) ownership.Move {
	m := ownership.Move{Phase: ownership.Done, Serves: owner}
	if problem != nil {
		m.Problem = problem.Error()
	}
	return m
}

// undo cancels the move of a transactional id between kcoord and the broker, so the id stays with its old owner. If a producer's
// request has triggered the move, undo also records the problem in m.failed. MoveIfDue, which started that move, may have stopped
// waiting for it, and then cannot record the problem.
func (m *Txns) undo(id string, d txnData, owner ownership.Owner, problem error) ownership.Move {
	if d.IsDue {
		m.failed.add(id, problem)
	}
	return lastTxnPhase(owner, problem)
}

// Step implements ownership.Mover.
func (m *Txns) Step(ctx context.Context, id string, logged ownership.Move) (ownership.Move, error) {
	var d txnData
	if logged.Data != nil {
		if err := json.Unmarshal(logged.Data, &d); err != nil {
			return logged, err
		}
	}
	switch logged.Phase {
	case phaseCheck:
		d, err := m.prepareTake(ctx, id, d)
		switch {
		case err != nil:
			return m.undo(id, d, ownership.Broker, err), ctx.Err()
		case d.IsDue:
			return nextTxnPhase(phaseAdopt, d), nil
		}
		return nextTxnPhase(phaseFence, d), nil
	case phaseFence:
		_, err := m.initAtBroker(ctx, id, state.NoProducer, d.Timeout)
		if e, is := errors.AsType[*kerr.Error](err); is && !e.Retriable {
			return lastTxnPhase(ownership.Broker, err), nil
		}
		return nextTxnPhase(phaseAdopt, d), err
	case phaseAdopt:
		return lastTxnPhase(ownership.Kcoord, nil), m.apply(txn.Adopt{TransactionalID: id, Former: d.Former, Timeout: d.Timeout, Next: d.Next, IsTold: d.IsDue})
	case phaseInit:
		d, err := m.prepareGiveBack(ctx, id, d)
		if err != nil {
			return m.undo(id, d, ownership.Kcoord, err), ctx.Err()
		}
		return nextTxnPhase(phaseRelease, d), nil
	case phaseRelease:
		return lastTxnPhase(ownership.Broker, nil), m.apply(txn.Release{TransactionalID: id, Next: d.Next})
	}
	return logged, fmt.Errorf("the phase %q is unknown: it may be from a later release", logged.Phase)
}

func (m *Txns) apply(req txn.Request) error {
	result, err := askTxn[txn.Result](m, req)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(result.Code)
}

// prepareTake checks a transactional id at the broker before kcoord takes it over. It returns d with two additions: a new
// producer id, and those of the broker's producers that may continue at kcoord.
func (m *Txns) prepareTake(ctx context.Context, id string, d txnData) (_ txnData, err error) {
	d.Next.Epoch = firstEpoch
	if d.Next.ID, err = m.Fresh(); err != nil {
		return d, fmt.Errorf("kcoord cannot coordinate it: %w", err)
	}
	if !d.IsDue {
		if err := wait.Sleep(ctx, produceDelay); err != nil {
			return d, err
		}
		if err := m.checkTopics(ctx, id); err != nil { // check again: the transaction that the move has waited for may have written to another topic
			return d, err
		}
	}
	f, err := m.describeAtBroker(ctx, id)
	switch {
	case err != nil:
		return d, err
	case f.status.Open():
		return d, errOpen
	case d.IsDue:
		d.Timeout, d.Former.Status = f.timeout, f.status
		return d, m.checkStillDue(id, ownership.Kcoord, d, f)
	}
	d.Timeout, d.Former = f.timeout, txn.Former{Producer: f.producer, Status: f.status, Predecessor: state.NoProducer}
	if f.producer.Epoch == 0 {
		return d, nil
	}
	previous := txn.Producer{ID: f.producer.ID, Epoch: f.producer.Epoch - 1}
	if f.status == state.Empty {
		// A producer that still has the previous epoch is either a zombie, or has lost the response to its InitProducerId. To
		// tell which, repeat that request. The broker refuses a zombie, and otherwise repeats its response.
		//
		// If the broker does not answer, the request may still reach it later. That is harmless only while kcoord owns the
		// transactional id, so continue to take the id over.
		again, err := m.initAtBroker(ctx, id, previous, f.timeout)
		if errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch) || errors.Is(err, errNoAnswer) || err == nil && again != f.producer {
			return d, nil
		} else if err != nil {
			return d, err
		}
	}
	d.Former.Predecessor = previous
	return d, nil
}

// prepareGiveBack sends InitProducerId to the broker, to get the producer id that the transactional id will have there. The
// request also fences the producers that used the broker before kcoord took over the transactional id.
func (m *Txns) prepareGiveBack(ctx context.Context, id string, d txnData) (txnData, error) {
	f, err := m.describeOwn(id)
	switch {
	case err != nil:
		return d, err
	case f.status.Open():
		return d, errOpen
	case d.IsDue:
		if err := m.checkStillDue(id, ownership.Broker, d, f); err != nil {
			return d, err
		}
	}
	if err := m.checkNoLateInit(ctx, id); err != nil {
		return d, err
	}
	d.Next, err = m.initAtBroker(ctx, id, state.NoProducer, f.timeout)
	if err == nil && d.Next.Epoch < firstEpoch { // the broker has issued a new producer id
		d.Next, err = m.initAtBroker(ctx, id, state.NoProducer, f.timeout)
	}
	return d, err
}

var (
	errUnreadable = errors.New("its record cannot be read, or waits for the brokers after a restore: run `kcoord txns describe`")
	errNoTxn      = errors.New("there is no such transactional id")
)

func (m *Txns) describeOwn(id string) (txnFacts, error) {
	x, err := askTxn[txn.Explanation](m, txn.Explain{TransactionalID: id})
	switch {
	case err != nil:
		return txnFacts{}, err
	case x.Quarantined || x.Frozen:
		return txnFacts{}, errUnreadable
	case !x.Exists:
		return txnFacts{}, errNoTxn
	}
	status, _ := state.StatusOf(x.Status)
	return txnFacts{status: status, producer: x.Producer, timeout: x.Timeout, started: x.Started, updated: x.Updated}, nil
}
