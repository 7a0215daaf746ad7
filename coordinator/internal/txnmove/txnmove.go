package txnmove

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/coordinator/internal/movereport"
	"github.com/kcoord/kcoord/coordinator/internal/owners"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/ownership"
)

const (
	movesAtOnce  = 32
	pollInterval = 25 * time.Millisecond
	// abortDelay is the time that a coordinator may need to abort a transaction after its timeout.
	abortDelay = 20 * time.Second
	// cost is the plan of every move.
	cost = "a running producer aborts one transaction, and continues with a new producer id"
)

// Mover moves transactional ids.
type Mover struct {
	Owners *owners.Owners
	// Txn sends a request to the shard of its id, whoever owns it.
	Txn func(txn.Request) (txn.Response, error)
	// Fresh returns an unused producer id, or the reason why kcoord cannot coordinate transactions.
	Fresh      func() (txn.ProducerID, error)
	MaxTimeout func() time.Duration // the current transaction.max.timeout.ms
	Started    time.Time            // when the node began to serve
	Log        zerolog.Logger
}

func nameOf(id string) ownership.Name { return ownership.Name{Kind: ownership.Txn, ID: id} }

// Move moves ids to an owner, and reports each of them. If ctx ends, no further move begins.
func (m *Mover) Move(ctx context.Context, ids []string, to ownership.Owner, dryRun bool, report func(movereport.Report)) error {
	if err := m.Owners.Check(); err != nil {
		return err
	}
	var mu sync.Mutex
	var moving sync.WaitGroup
	verification := sync.OnceValue(func() error { return m.checkVerification(ctx) })
	free := make(chan struct{}, movesAtOnce)
	for _, id := range ids {
		if free <- struct{}{}; ctx.Err() != nil {
			break
		}
		moving.Go(func() {
			defer func() { <-free }()
			one := move{Mover: m, id: id, to: to, verification: verification, report: func(r movereport.Report) {
				mu.Lock()
				defer mu.Unlock()
				report(r)
			}}
			if r := one.run(ctx, dryRun); ctx.Err() == nil {
				one.report(r)
			}
		})
	}
	moving.Wait()
	return ctx.Err()
}

// move is an operator's request for one id.
type move struct {
	*Mover
	id           string
	to           ownership.Owner
	verification func() error
	report       func(movereport.Report)
	state        string // the latest state at the old owner
}

// facts describe an id at its owner.
type facts struct {
	status   state.Status
	producer txn.Producer
	timeout  time.Duration
	started  time.Time // of the latest transaction; zero: none
	version  int16     // of the latest transaction; only kcoord tells it
}

func (v *move) result(status movereport.Status, detail string) movereport.Report {
	return movereport.Report{Name: v.id, Status: status, Detail: detail, State: v.state}
}

func (v *move) run(ctx context.Context, dryRun bool) movereport.Report {
	answer, err := v.Owners.Owner(ctx, ownership.Question{Name: nameOf(v.id), NoWait: true})
	switch {
	case err != nil:
		return v.result(movereport.Refused, err.Error())
	case answer.Owner == ownership.Nobody:
		return v.result(movereport.Refused, ownership.ErrMoving.Error())
	case answer.Owner == v.to:
		return v.result(movereport.Unchanged, "")
	}
	f, err := v.describe(ctx)
	if err == nil {
		err = v.check(ctx, f)
	}
	switch {
	case err != nil:
		return v.result(movereport.Refused, err.Error())
	case dryRun:
		return v.result(movereport.Planned, cost)
	}
	ctx, cancel := context.WithTimeout(ctx, f.timeout+abortDelay)
	defer cancel()
	for {
		if err := v.drain(ctx); err != nil {
			return v.result(movereport.Refused, err.Error())
		}
		if r := v.moveDrained(ctx); r.Detail != errOpen.Error() {
			return r
		}
	}
}

func (v *move) describe(ctx context.Context) (f facts, err error) {
	if v.to == ownership.Kcoord {
		f, err = v.describeAtBroker(ctx, v.id)
	} else {
		f, err = v.describeOwn(v.id)
	}
	if err == nil {
		v.state = f.status.String()
	}
	return f, err
}

// check returns the reason why a move is not safe.
func (v *move) check(ctx context.Context, f facts) error {
	if v.to == ownership.Broker {
		return v.checkGiveBack(ctx, v.id, f)
	}
	if f.timeout > v.MaxTimeout() {
		return fmt.Errorf("its transaction timeout of %v is above kcoord's: raise transaction.max.timeout.ms", f.timeout)
	}
	if err := v.verification(); err != nil {
		return err
	}
	passed, err := ask[time.Time](v.Mover, txn.LastPassed{TransactionalID: v.id})
	// The shard forgets an idle id, so only an open or recent transaction proves a bypass.
	if err == nil && passed.IsZero() && f.started.After(v.Started) && (f.status.Open() || time.Since(f.started) < 10*time.Second) {
		return errors.New("its producer bypasses kcoord, and would be fenced: point it at kcoord")
	}
	return err
}

// errOpen is the reason why a move is undone and tried again.
var errOpen = errors.New("a transaction has begun")

// drain waits until no transaction is open.
func (v *move) drain(ctx context.Context) error {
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
			v.report(v.result(movereport.Running, "waiting for the end of its transaction"))
		}
		_ = sleep(ctx, pollInterval)
	}
}

// moveDrained logs the move, and waits for its end.
func (v *move) moveDrained(ctx context.Context) movereport.Report {
	first := ownership.Move{To: v.to, Phase: phaseCheck}
	if v.to == ownership.Broker {
		first.Phase = phaseInit
	}
	began := time.Now()
	last, err := v.Owners.Move(ctx, nameOf(v.id), first, func(m ownership.Move, _ error) {
		if m.Phase == first.Phase {
			v.Log.Info().Str("transactionalId", v.id).Stringer("to", v.to).Msg("moving a transactional id")
		}
	})
	switch {
	case errors.Is(err, ownership.ErrMoving), errors.Is(err, ownership.ErrWrongOwner):
		return v.result(movereport.Refused, err.Error())
	case err != nil:
		return v.result(movereport.Refused, fmt.Sprintf("the move was interrupted, and kcoord will finish or undo it: %v", err))
	case last.Serves != v.to:
		return v.result(movereport.Refused, last.Problem)
	}
	r := v.result(movereport.Moved, "")
	r.Held = time.Since(began)
	return r
}

// ExpireHandovers deletes the records about former producers that are as old as an expired id.
func (m *Mover) ExpireHandovers() {
	var ids []string
	_ = m.Owners.EachRecord(ownership.Txn, func(id, label string) { // the next round tries again
		if label == ownership.Handover {
			ids = append(ids, id)
		}
	})
	for _, id := range ids {
		_, _ = m.Txn(txn.ExpireHandover{TransactionalID: id})
	}
}

func ask[T any](m *Mover, req txn.Request) (T, error) {
	resp, err := m.Txn(req)
	t, ok := resp.(T)
	if err == nil && !ok {
		err = errUnreadable
	}
	return t, err
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
