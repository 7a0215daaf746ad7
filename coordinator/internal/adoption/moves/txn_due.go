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
	// dueWait limits how long the response to a producer is delayed by a change of owner (a move). The limit applies once to the
	// checks before the move, and once more to the move itself.
	dueWait = 3 * time.Second
	// markerPoll is short, because a producer waits.
	markerPoll = 5 * time.Millisecond
)

var errNotDue = errors.New("the move was cancelled, or another producer has started")

// MoveIfDue changes the owner of a transactional id whose move is pending. Call it when the old owner has just issued a new
// producer id or epoch. The argument asked is the producer in the client's request, and issued is the new one.
//
// MoveIfDue returns the producer to put into the response: the one from the new owner, or issued if the id has not moved. After
// an error the client must repeat its request.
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
	// A duplicate of this request may have moved the id already.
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

// checkStillDue fails if a transactional id no longer waits for this change of owner (a move), or if its producer has changed. It
// runs after the move has begun to delay all requests for the id. So a command that cancels the move either comes early enough
// for this check, or sees that the move is running.
func (m *Txns) checkStillDue(id string, to ownership.Owner, d txnData, f txnFacts) error {
	notes, err := m.note(txn.NoteMove{TransactionalID: id})
	if err == nil && (notes.WaitsFor != to || f.producer != d.Former.Producer) {
		return errNotDue
	}
	return err
}

// Notes returns what kcoord has stored about the changes of owner of some transactional ids. If ids is empty, it covers all ids
// that have such a record. The function send passes a request to the id's shard, like Txns.Txn.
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
		notes, _ := resp.(txn.MoveNotes) // an id with an unreadable record has no notes
		if notes.WaitsFor != ownership.Nobody {
			notes.Problem = m.failed.reason(id)
		}
		all[id] = notes
	}
	return all, nil
}

// ExpireProducerChanges cancels the pending moves of transactional ids that have expired. It also deletes the records about
// former producers once they have reached the age at which an id expires. After a failure, the next call tries again.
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
			} else if isLate { // stop, because each further id would probably time out too
				return
			}
		}
		_, _ = m.Txn(txn.ExpireProducerChange{TransactionalID: id})
	}
}

func (m *Txns) note(r txn.NoteMove) (txn.MoveNotes, error) { return askTxn[txn.MoveNotes](m, r) }
