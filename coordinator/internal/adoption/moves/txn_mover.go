package moves

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/coordinator/internal/adoption/owners"
	"github.com/kcoord/kcoord/coordinator/internal/room"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	txnsAtOnce   = 32
	pollInterval = 25 * time.Millisecond
	// abortDelay is the time that a coordinator may need to abort a transaction after its timeout.
	abortDelay = 20 * time.Second
	// commandWait is how long a command waits for the producers' requests that trigger the moves. After that, the command
	// returns, and the remaining moves stay pending.
	commandWait = 5 * time.Second
)

// These texts go into Report.Detail. They say how a move affects the producer.
const (
	untilProducer = "its producer starts again, or ends a transaction of version 2"
	costOfWaiting = "no error, because the id waits until " + untilProducer
	costOfNow     = "a running producer aborts one transaction. Exactly-once source tasks of Connect fail, and Kafka Streams can fail with transaction version 1"
	costForGroups = ". If the producer commits offsets to groups of kcoord, give those groups back first. Otherwise its commits fail until kcoord has moved the groups"
	costForFlink  = ". A Flink job needs a new savepoint after this move, because it cannot start from an older one without kcoord"
	costOfMarkers = ". kcoord must still write markers to %s, which the brokers no longer list. Unless these partitions were deleted, keep kcoord running until they return"
	costOfRetired = "none, because the id is retired"
	costOfCancel  = "none, because this only cancels a move that waits"
)

// Txns moves transactional ids.
type Txns struct {
	Owners *owners.Owners
	// Txn sends a request to the shard of its id, even if the broker owns the id.
	Txn func(txn.Request) (txn.Response, error)
	// Fresh returns an unused producer id, or the reason why kcoord cannot coordinate transactions.
	Fresh      func() (txn.ProducerID, error)
	MaxTimeout func() time.Duration // the current transaction.max.timeout.ms
	Space      *diskspace.Disk      // may be nil
	Started    time.Time            // when the node began to serve
	Log        zerolog.Logger
	// UnwrittenMarkers returns the partitions that still need markers of a transactional id, but that the brokers no longer list.
	UnwrittenMarkers func(id string) []string
	// CheckVerification reports whether the brokers ask kcoord to verify transactional writes. See the field of the same name in
	// coordinator.Options.
	CheckVerification func() (isKcoords bool, err error)

	checkedAt atomic.Pointer[time.Time] // when checkCluster last succeeded
	failed    failures
	sentInits sync.Map // by id: when this node sent an InitProducerId that has no answer
}

// TxnCommand contains the options of a command that moves transactional ids.
type TxnCommand struct {
	To     ownership.Owner
	DryRun bool
	// Now moves the id without waiting for a suitable request of its producer. The producer then gets an abortable error.
	Now bool
}

func txnName(id string) entity.Name { return entity.Name{Kind: entity.Txn, ID: id} }

// Move moves transactional ids to an owner, and reports each of them. Once ctx ends, it neither begins nor schedules further
// moves.
func (m *Txns) Move(ctx context.Context, ids []string, c TxnCommand, report func(Report)) error {
	if err := room.CheckReserve(m.Space); err != nil && c.To == ownership.Broker {
		return err
	}
	if err := m.Owners.Check(); err != nil {
		return err
	}
	m.checkedAt.Store(nil)
	var waiting []Report
	r := &reporter{report: func(rep Report) {
		if rep.Status == Waiting {
			waiting = append(waiting, rep)
			rep.Status, rep.Detail = Running, "waiting for its producer"
		}
		report(rep)
	}}
	err := each(ctx, ids, txnsAtOnce, func(ctx context.Context, id string) error {
		one := txnMove{Txns: m, TxnCommand: c, id: id, report: r.add, keepsProducer: c.Now}
		result := one.run(ctx) // if this move is interrupted, only this id is refused, and the others continue
		if ctx.Err() == nil {
			r.add(result)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return m.awaitProducers(ctx, waiting, c.To, report)
}

// awaitProducers waits up to commandWait for pending moves, and reports each transactional id that gets its new owner. Then it
// reports the ids whose moves are still pending.
func (m *Txns) awaitProducers(ctx context.Context, waiting []Report, to ownership.Owner, report func(Report)) error {
	for end := time.Now().Add(commandWait); len(waiting) > 0 && time.Now().Before(end); {
		if err := wait.Sleep(ctx, 4*pollInterval); err != nil {
			return err
		}
		waiting = slices.DeleteFunc(waiting, func(r Report) bool {
			status, err := m.Owners.Inspect(ctx, txnName(r.Name))
			if err != nil || status.Owner != to {
				return false
			}
			r.Status, r.Detail = Moved, ""
			report(r)
			return true
		})
	}
	for _, r := range waiting {
		if reason := m.failed.reason(r.Name); reason != "" {
			r.Detail = "waiting after a failed attempt: " + reason
		}
		report(r)
	}
	return ctx.Err()
}

// txnMove applies a TxnCommand to one transactional id.
type txnMove struct {
	*Txns
	TxnCommand
	id     string
	report func(Report)
	state  string // the latest state at the old owner
	// keepsProducer is true if the move happens now, and the current producer continues at the new owner.
	keepsProducer bool
	isRetired     bool // an operator has declared that the id will not be used again, so there is no producer to wait for
}

// txnFacts describe an id at its owner.
type txnFacts struct {
	status   state.Status
	producer txn.Producer
	timeout  time.Duration
	started  time.Time // when the latest transaction began, or zero
	updated  time.Time // set only if kcoord owns the id
}

func (v *txnMove) result(status Status, detail string) Report {
	return Report{Name: v.id, Status: status, Detail: detail, State: v.state}
}

func (v *txnMove) refusal(err error) Report { return v.result(Refused, refusalText(err)) }

func (v *txnMove) cancellation(status Status, detail string) Report {
	r := v.result(status, detail)
	r.Cancels = true
	return r
}

func (v *txnMove) run(ctx context.Context) Report {
	cancels, err := v.cancelOpposite()
	if err != nil {
		return v.refusal(err)
	}
	answer, err := v.Owners.Owner(ctx, ownership.Question{Name: txnName(v.id)})
	switch {
	case errors.Is(err, ownership.ErrHeld):
		return v.refusal(ownership.ErrMoving)
	case err != nil:
		return v.refusal(err)
	case answer.Owner == v.To && cancels && v.DryRun:
		return v.cancellation(Planned, costOfCancel)
	case answer.Owner == v.To && cancels:
		return v.cancellation(Unchanged, "its waiting move is cancelled")
	case answer.Owner == v.To:
		return v.result(Unchanged, "")
	}
	return v.unlessMoved(ctx, v.start(ctx))
}

// start checks a transactional id that does not have the requested owner yet. Then it plans the move, makes it at once, or leaves
// it pending.
func (v *txnMove) start(ctx context.Context) Report {
	f, err := v.describe(ctx)
	if err == nil {
		var notes txn.MoveNotes
		notes, err = v.note(txn.NoteMove{TransactionalID: v.id})
		v.isRetired = notes.IsRetired(f.producer)
	}
	if err == nil {
		err = v.check(ctx, f)
	}
	if err == nil && v.To == ownership.Kcoord {
		err = v.checkNoBypass(f)
	}
	switch {
	case err != nil:
		return v.refusal(err)
	case v.DryRun:
		return v.result(Planned, v.cost())
	case v.Now, v.isRetired:
		return v.runNow(ctx, f)
	}
	v.failed.forget(v.id)
	if _, err := v.note(txn.NoteMove{TransactionalID: v.id, WaitsFor: &v.To}); err != nil {
		return v.refusal(err)
	}
	return v.result(Waiting, "waiting until "+untilProducer)
}

// cost describes how the move affects the producer.
func (v *txnMove) cost() string {
	cost := costOfWaiting
	if v.Now {
		cost = costOfNow
	}
	if v.isRetired {
		cost = costOfRetired
	} else if v.To == ownership.Broker {
		cost += costForGroups
	}
	if v.To == ownership.Broker {
		cost += costForFlink
	}
	if missing := v.UnwrittenMarkers(v.id); len(missing) > 0 && v.To == ownership.Broker {
		cost += fmt.Sprintf(costOfMarkers, strings.Join(missing, ", "))
	}
	return cost
}

// cancelOpposite cancels a waiting move to the other owner, and reports whether there was one.
func (v *txnMove) cancelOpposite() (bool, error) {
	notes, err := v.note(txn.NoteMove{TransactionalID: v.id})
	switch {
	case errors.Is(err, errUnreadable): // an id with an unreadable record cannot move
		return false, nil
	case err != nil, notes.WaitsFor == ownership.Nobody, notes.WaitsFor == v.To:
		return false, err
	case !v.DryRun:
		_, err = v.note(txn.NoteMove{TransactionalID: v.id, WaitsFor: new(ownership.Nobody)})
	}
	return true, err
}

// unlessMoved turns a refusal into a success if the transactional id has the requested owner by now, because a pending move has
// finished. It returns any other report unchanged.
func (v *txnMove) unlessMoved(ctx context.Context, r Report) Report {
	if r.Status != Refused {
		return r
	}
	if answer, err := v.Owners.Owner(ctx, ownership.Question{Name: txnName(v.id)}); err != nil || answer.Owner != v.To {
		return r
	}
	if v.DryRun {
		return v.result(Unchanged, "")
	}
	return v.result(Moved, "")
}

// runNow waits until the open transaction of the id has ended, and then moves the id to the new owner.
func (v *txnMove) runNow(ctx context.Context, f txnFacts) Report {
	ctx, cancel := context.WithTimeout(ctx, f.timeout+abortDelay)
	defer cancel()
	for {
		if err := v.drain(ctx); err != nil {
			return v.refusal(err)
		}
		began := time.Now()
		switch err := v.drive(ctx, txnData{}); {
		case err == nil:
			r := v.result(Moved, "")
			r.Held = time.Since(began)
			return r
		case errors.Is(err, ownership.ErrMoving): // a pending move of this id has just begun; try again, because that move may fail
			_ = wait.Sleep(ctx, pollInterval)
		case !errors.Is(err, errOpen):
			return v.refusal(err)
		}
	}
}

func (v *txnMove) describe(ctx context.Context) (f txnFacts, err error) {
	from := ownership.Kcoord
	if v.To == ownership.Kcoord {
		from = ownership.Broker
	}
	if f, err = v.describeAt(ctx, from, v.id); err == nil {
		v.state = f.status.String()
	}
	return f, err
}

func (m *Txns) describeAt(ctx context.Context, owner ownership.Owner, id string) (txnFacts, error) {
	if owner == ownership.Broker {
		return m.describeAtBroker(ctx, id)
	}
	return m.describeOwn(id)
}

// check returns the reason why a move is not safe.
func (v *txnMove) check(ctx context.Context, f txnFacts) error {
	if err := v.checkWrite(ctx, v.id); err != nil {
		return err
	}
	if v.To == ownership.Broker {
		if err := v.checkNoLateInit(ctx, v.id); err != nil {
			return err
		}
		return v.checkGiveBack(ctx, v.id, f, v.keepsProducer)
	}
	if err := room.Check(v.Space); err != nil {
		return err
	}
	if f.timeout > v.MaxTimeout() {
		return fmt.Errorf("its transaction timeout of %v is above kcoord's: raise transaction.max.timeout.ms", f.timeout)
	}
	if err := v.checkTopics(ctx, v.id); err != nil {
		return err
	}
	return v.checkCluster(ctx)
}

// checkNoBypass fails if the id's current producer talks to the broker directly, instead of through kcoord.
func (v *txnMove) checkNoBypass(f txnFacts) error {
	notes, err := v.note(txn.NoteMove{TransactionalID: v.id})
	oldest := f.producer.Epoch
	if f.status != state.Ongoing { // in transaction version 2, the end of a transaction raises the epoch
		oldest--
	}
	hasPassed := notes.Passed.ID == f.producer.ID && notes.Passed.Epoch >= oldest
	// hasPassed means that kcoord has forwarded this producer's requests. It is also false if the shard has forgotten that, which
	// happens once the id is idle. So only an open or recent transaction proves that the producer bypasses kcoord.
	if err == nil && !hasPassed && f.started.After(v.Started) && (f.status.Open() || time.Since(f.started) < 10*time.Second) {
		return errors.New("its producer bypasses kcoord, and would be fenced: point it at kcoord")
	}
	return err
}

// moveProblem turns the text in ownership.Move.Problem into an error. Only the text is stored, so two errors with the same text
// are equal.
type moveProblem string

func (p moveProblem) Error() string { return string(p) }

// errOpen means that a transaction began while its id was changing owners. The move is then undone and tried again.
var errOpen = moveProblem("a transaction has begun")

// drain waits until no transaction is open.
func (v *txnMove) drain(ctx context.Context) error {
	for isFirst := true; ; isFirst = false {
		if _, err := v.Txn(txn.Drain{TransactionalID: v.id}); err != nil {
			return err
		}
		f, err := v.describe(ctx)
		switch {
		case ctx.Err() != nil:
			return errors.New("its transaction has not ended, even after its timeout: try again later")
		case err != nil || !f.status.Open():
			return err
		case isFirst:
			v.report(v.result(Running, "waiting for the end of its transaction"))
		}
		_ = wait.Sleep(ctx, pollInterval)
	}
}

// errInterrupted means that a move may still be running.
var errInterrupted = errors.New("the move was interrupted, and kcoord will finish or undo it")

// drive writes the first phase of the move to the log, and waits until the move has ended. It returns nil if the transactional id
// has its new owner.
func (v *txnMove) drive(ctx context.Context, d txnData) error {
	first := nextTxnPhase(phaseCheck, d)
	first.To = v.To
	if v.To == ownership.Broker {
		first.Phase = phaseInit
	}
	last, err := v.Owners.Move(ctx, txnName(v.id), first, func(m ownership.Move, _ error) {
		if m.Phase == first.Phase {
			v.Log.Info().Str("transactionalId", v.id).Stringer("to", v.To).Msg("moving a transactional id")
		}
	})
	switch {
	case errors.Is(err, ownership.ErrMoving), errors.Is(err, ownership.ErrWrongOwner):
		return err
	case err != nil:
		return fmt.Errorf("%w: %w", errInterrupted, err)
	case last.Serves != v.To:
		return moveProblem(last.Problem)
	}
	return nil
}

func askTxn[T any](m *Txns, req txn.Request) (T, error) {
	resp, err := m.Txn(req)
	t, ok := resp.(T)
	if err == nil && !ok {
		err = errUnreadable
	}
	return t, err
}
