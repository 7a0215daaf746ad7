package moves

import (
	"context"
	"errors"
	"time"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	// dueWait limits how long a producer's response waits for the checks of a move, and then for the move.
	dueWait = 3 * time.Second
	// markerPoll is short, because a producer waits.
	markerPoll = 5 * time.Millisecond
)

var errNotDue = errors.New("the move was cancelled, or another producer has started")

// MoveIfDue makes a move that waits. The old owner has just replaced the producer asked with the producer issued.
// MoveIfDue returns the producer for the response: that of the new owner, or the issued one if the id stays. After an
// error the client must repeat its request.
func (m *Txns) MoveIfDue(id string, to ownership.Owner, asked, issued txn.Producer) (txn.Producer, error) {
	if m.failed.allowsAttempt(id, asked == state.NoProducer) {
		isMoved, err := m.moveDue(id, to, asked, issued)
		if isMoved {
			notes, err := m.note(txn.NoteMove{TransactionalID: id, IsTold: to == ownership.Broker})
			return notes.Next, err
		}
		m.failed.add(id, err)
		m.Log.Warn().Err(err).Str("transactionalId", id).Stringer("to", to).Msg("a transactional id has not moved yet, and keeps waiting")
		if errors.Is(err, errInterrupted) {
			return issued, err
		}
	}
	// A copy of the request may have moved the id.
	answer, err := m.Owners.Owner(context.Background(), ownership.Question{Name: txnName(id)})
	if err == nil && answer.Owner == to {
		err = ownership.ErrWrongOwner
	}
	return issued, err
}

func (m *Txns) moveDue(id string, to ownership.Owner, asked, issued txn.Producer) (isMoved bool, _ error) {
	checking, cancel := context.WithTimeout(context.Background(), dueWait)
	defer cancel()
	v := txnMove{Txns: m, TxnCommand: TxnCommand{To: to}, id: id, keepsProducer: asked != state.NoProducer}
	f, err := v.describe(checking)
	for err == nil && f.status.Preparing() {
		if err = wait.Sleep(checking, markerPoll); err == nil {
			f, err = v.describe(checking)
		}
	}
	if err == nil {
		err = v.check(checking, f)
	}
	if err != nil {
		return false, err
	}
	moving, cancel := context.WithTimeout(context.Background(), dueWait)
	defer cancel()
	err = v.drive(moving, txnData{IsDue: true, Former: txn.Former{Producer: issued, Predecessor: asked}})
	return err == nil, err
}

// checkStillDue runs while the move holds the id. So a command that cancels the move either stops it, or sees it.
func (m *Txns) checkStillDue(id string, to ownership.Owner, d txnData, f txnFacts) error {
	notes, err := m.note(txn.NoteMove{TransactionalID: id})
	if err == nil && (notes.WaitsFor != to || f.producer != d.Former.Producer) {
		return errNotDue
	}
	return err
}

// Notes returns the notes of some ids. Without ids, it returns those of all ids that have any. The function send is like
// Txns.Txn.
func (m *Txns) Notes(send func(txn.Request) (txn.Response, error), ids ...string) (map[string]txn.MoveNotes, error) {
	if len(ids) == 0 {
		err := m.Owners.EachRecord(entity.Txn, func(id, label string) {
			if label == ownership.ProducerChange {
				ids = append(ids, id)
			}
		})
		if err != nil {
			return nil, err
		}
	}
	all := map[string]txn.MoveNotes{}
	for _, id := range ids {
		resp, err := send(txn.NoteMove{TransactionalID: id})
		if err != nil {
			return nil, err
		}
		notes, _ := resp.(txn.MoveNotes) // an unreadable id has none
		if notes.WaitsFor != ownership.Nobody {
			notes.Problem = m.failed.reason(id)
		}
		all[id] = notes
	}
	return all, nil
}

// ExpireProducerChanges cancels the moves of ids that have expired, and deletes the records about former producers that are as
// old as an expired id. After a failure, the next call tries again.
func (m *Txns) ExpireProducerChanges() {
	all, _ := m.Notes(m.Txn)
	m.failed.keep(func(id string) bool { return all[id].WaitsFor != ownership.Nobody })
	for id, notes := range all {
		if notes.WaitsFor != ownership.Nobody {
			ctx, cancel := context.WithTimeout(context.Background(), dueWait)
			_, err := (&txnMove{Txns: m, TxnCommand: TxnCommand{To: notes.WaitsFor}, id: id}).describe(ctx)
			isLate := ctx.Err() != nil
			cancel()
			if errors.Is(err, errNoTxn) {
				_, _ = m.note(txn.NoteMove{TransactionalID: id, WaitsFor: new(ownership.Nobody)})
			} else if isLate { // each further id would wait as long
				return
			}
		}
		_, _ = m.Txn(txn.ExpireProducerChange{TransactionalID: id})
	}
}

func (m *Txns) note(r txn.NoteMove) (txn.MoveNotes, error) { return askTxn[txn.MoveNotes](m, r) }
