package moves

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/adoption/mirror"
	"github.com/kcoord/kcoord/coordinator/internal/room"
	"github.com/kcoord/kcoord/coordinator/internal/setaside"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	giveBacksAtOnce = 64
	// stoppedAtOnce is how many groups without clients are given back at once. It is high, so that more groups share each request
	// and sync. Each give-back then takes longer, but no client waits for it.
	stoppedAtOnce = 256
	// maxDrain is how long a give-back waits for the group's members to leave and for its transactions to end. It is longer than
	// the default session timeout, so a dead member does not prevent a give-back.
	maxDrain = time.Minute
	// maxFlush limits each of two waits for the broker during a give-back. The first comes before the move begins. The second is
	// for writing the last offsets, while the group's requests are held.
	maxFlush = 10 * time.Second
	// maxSoon limits the number of groups that GiveBackSoon works on at once. If the give-back of a group is refused,
	// GiveBackSoon ignores that group for the time retrySoon.
	maxSoon, retrySoon = 1024, 10 * time.Second
)

// These values of Move.Data say which kind of members the group had before a give-back: none, classic members, or those of a
// consumer group. The values are stored in the log, so they must not change.
const (
	wasStopped  = "stopped"
	wasClassic  = "classic"
	wasConsumer = "consumer"
)

// GiveBack moves groups from kcoord to the broker.
func (m *Groups) GiveBack(ctx context.Context, ids []string, c GroupCommand, report func(Report)) error {
	if err := m.Owners.Check(); err != nil {
		return err
	}
	r := &reporter{report: report}
	defer r.close()
	giveBack := func(ctx context.Context, id string, mayWait bool) error {
		m.atWork.Add(1)
		defer m.atWork.Add(-1)
		rep, first, err := m.planGiveBack(ctx, id)
		late, isLate := errors.AsType[mirror.LateWrite](err)
		if isLate && !mayWait {
			return errPostponed
		}
		if isLate && !c.DryRun {
			r.send(rep, Running, "waiting, because "+late.Error())
			_ = wait.Sleep(ctx, late.Left)
			rep, first, err = m.planGiveBack(ctx, id)
		}
		if err == nil && !c.DryRun {
			err = m.prepareGiveBack(ctx, id, false)
		}
		first.Cause = c.cause
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, errOnlyGuard) && c.cause != "": // kcoord started this move itself, and only an operator may turn off the check that commits name a member
			r.refuse(rep, errUnchanged)
		case errors.Is(err, errOnlyGuard):
			m.changeGuard(rep, false, c.DryRun, r)
		case isLate && c.DryRun:
			r.send(rep, Planned, "it waits first, because "+late.Error())
		case err != nil:
			r.refuse(rep, err)
		case !c.DryRun:
			return m.move(ctx, rep, first, false, r)
		case rep.Type == "":
			r.send(rep, Planned, "the group was deleted or has never committed, so the move deletes the broker's copy, unless a client has used it there"+rep.Detail)
		case rep.Members == 0:
			r.send(rep, Planned, "no rebalance"+rep.Detail)
		default:
			r.send(rep, Planned, "all members pause for one rebalance"+rep.Detail)
		}
		return nil
	}
	ids = slices.Compact(slices.Sorted(slices.Values(ids)))
	if len(ids) > giveBacksAtOnce {
		var err error
		if ids, err = m.eachStopped(ctx, ids, func(ctx context.Context, id string) error { return giveBack(ctx, id, false) }); err != nil {
			return err
		}
	}
	return each(ctx, ids, giveBacksAtOnce, func(ctx context.Context, id string) error { return giveBack(ctx, id, true) })
}

var errPostponed = errors.New("the give-back would delay other groups")

// eachStopped calls work for each group that has no members, no open transactions and no recent commits. It returns the other
// groups, and those for which work has returned errPostponed.
func (m *Groups) eachStopped(ctx context.Context, ids []string, work func(context.Context, string) error) (others []string, _ error) {
	var mu sync.Mutex
	err := each(ctx, ids, stoppedAtOnce, func(ctx context.Context, id string) error {
		d, err := askGroup[group.Drained](m, group.Drain{Group: id})
		if err == nil && len(d.Members)+d.Transactions == 0 && time.Since(d.LastCommit) >= idleAfter {
			if err := work(ctx, id); !errors.Is(err, errPostponed) {
				return err
			}
		}
		mu.Lock()
		defer mu.Unlock()
		others = append(others, id)
		return nil
	})
	slices.Sort(others)
	return others, err
}

// GiveBackSoon gives a group back to the broker in the background, unless that is already in progress.
func (m *Groups) GiveBackSoon(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.soon[id] || len(m.soon) >= maxSoon {
		return
	}
	id = strings.Clone(id)
	m.soon[id] = true
	go func() {
		var last Report
		c := GroupCommand{cause: "a transaction of the broker has committed to it"}
		if err := m.GiveBack(context.Background(), []string{id}, c, func(r Report) { last = r }); err != nil || last.Status == Refused {
			m.Log.Warn().Err(err).Str("group", id).Str("reason", last.Detail).
				Msg("a transaction of the broker commits to a group that cannot be given back: remove the obstacle, or move its transactional id with kcoord txns take")
			_ = wait.Sleep(m.Context, retrySoon)
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.soon, id)
	}()
}

// GiveBackEmpty gives a group back to the broker unless it has members. It reports whether the broker may serve the group
// afterwards.
func (m *Groups) GiveBackEmpty(ctx context.Context, id, newType string) (isAtBroker bool, err error) {
	if err := m.Owners.Check(); err != nil {
		return false, err
	}
	if d, err := askGroup[group.Drained](m, group.Drain{Group: id}); err != nil || len(d.Members) > 0 {
		return false, err
	}
	_, first, err := m.planGiveBack(ctx, id)
	if err != nil || string(first.Data) != wasStopped {
		if errors.Is(err, errUnchanged) || errors.Is(err, errOnlyGuard) {
			return true, nil
		}
		return false, err
	}
	if err := m.prepareGiveBack(ctx, id, newType == cluster.StreamsGroup); err != nil {
		return false, err
	}
	first.Cause = "a member has joined it as a " + newType + " group, which only the broker coordinates"
	last, err := m.Owners.Move(ctx, groupName(strings.Clone(id)), first, nil)
	if err == nil && last.Serves != ownership.Broker {
		err = errors.New(last.Problem)
	} else if err == nil {
		m.Log.Info().Str("group", id).Str("reason", first.Cause).Msg("kcoord has given a group to the broker")
	}
	return err == nil, err
}

// planGiveBack returns the first phase of giving a group back to the broker, or the reason why that is not possible. rep.Detail
// is a remark that the caller adds to the plan for the operator.
func (m *Groups) planGiveBack(ctx context.Context, id string) (rep Report, first ownership.Move, err error) {
	rep.Name = id
	status, err := m.Owners.Inspect(ctx, groupName(id))
	if err != nil || status.Move != nil {
		return rep, first, cmp.Or(err, ownership.ErrMoving)
	}
	if status.IsGuarded {
		return rep, first, cmp.Or(m.checkCured(id, status), errOnlyGuard)
	}
	d, err := askGroup[group.Drained](m, group.Drain{Group: id})
	if err != nil {
		return rep, first, err
	}
	rep.Type, rep.State, rep.Members, rep.Offsets = d.Type, d.State, len(d.Members), d.Offsets
	switch {
	case d.ErrorCode == kerr.CoordinatorLoadInProgress.Code:
		return rep, first, errors.New("it has records that cannot be read")
	case d.Type == "" && len(status.Records) == 0:
		return Report{Name: id}, first, errUnchanged
	}
	if err := m.checkCured(id, status); err != nil {
		return rep, first, err
	}
	ctx, cancel := context.WithTimeout(ctx, maxFlush)
	defer cancel()
	was := wasClassic
	if len(d.Members) == 0 {
		was = wasStopped
	} else if d.Consumer != nil {
		was = wasConsumer
	}
	described, err := m.describeCopy(ctx, id, was == wasConsumer)
	if err == nil {
		err = m.checkRight(ctx, id, described)
	}
	if err == nil {
		rep.Detail, err = m.checkLimits(ctx, id, d)
		rep.Detail += setAsideNote(status)
	}
	if err == nil {
		err = retryMirror(ctx, id, m.Mirror.Check)
	}
	first = ownership.Move{To: ownership.Broker, Phase: draining, Serves: ownership.Kcoord, Data: []byte(was)}
	return rep, first, err
}

// setAsideNote returns a warning for the plan if the group has offsets of topics that seem deleted. kcoord keeps those offsets
// hidden, and they are lost when the group is given back to the broker.
func setAsideNote(status ownership.Status) string {
	for label := range status.Records {
		if strings.HasPrefix(label, setaside.LabelPrefix) {
			return "; the offsets of deleted topics do not move: if a topic is only missing, wait until it has returned"
		}
	}
	return ""
}

// prepareGiveBack stores whether kcoord will keep checking the group's transactional commits once the broker owns it. It runs
// before the owner changes, so that no crash can leave the group without that check.
func (m *Groups) prepareGiveBack(ctx context.Context, id string, isGuarded bool) error {
	if err := m.flushEarly(ctx, id); err != nil {
		return err
	}
	_, err := m.Ask(membercheck.Guard{Group: id, IsOn: isGuarded})
	return err
}

// flushEarly makes the mirror raise a consumer group's epoch at the broker before the give-back holds any client request. This
// can be slow: it takes two requests for each epoch by which the broker is behind kcoord.
func (m *Groups) flushEarly(ctx context.Context, id string) error {
	const fewEpochs, timeout = 16, time.Minute
	d, err := askGroup[group.Drained](m, group.Drain{Group: id})
	if err != nil || d.Consumer == nil || d.Generation <= fewEpochs {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return retryMirror(ctx, id, m.Mirror.Flush)
}

// drain is the phase that waits until the group has neither members nor pending offsets. The group's state machine makes the
// members leave, because it sees the give-back in the log.
func (m *Groups) drain(ctx context.Context, id string, move ownership.Move) (ownership.Move, error) {
	if move.IsRetried { // the members could not leave while this phase was failing, for example on a blocked disk, so restart the time limit
		move.Began = time.Now()
	}
	backoff := wait.Backoff{Pause: 5 * time.Millisecond, Max: 50 * time.Millisecond}
	for {
		d, err := askGroup[group.Drained](m, group.Drain{Group: id})
		switch isLate := time.Since(move.Began).Abs() > maxDrain; {
		case err != nil:
			return move, err
		case len(d.Members)+d.Transactions == 0:
			return ownership.Move{Phase: flushing, Serves: ownership.Nobody, Data: move.Data, Began: move.Began}, nil
		case isLate && len(d.Members) > 0:
			mb := d.Members[0]
			return keepGroup(fmt.Errorf("member %q at %q did not give up its partitions within %s%s", mb.MemberID, mb.ClientHost, maxDrain, m.hindrance(move))), nil
		case isLate:
			return keepGroup(fmt.Errorf("a transaction with offsets of the group did not end within %s: see kcoord txns list%s", maxDrain, m.hindrance(move))), nil
		}
		if err := backoff.Sleep(ctx); err != nil {
			return move, err
		}
	}
}

// hindrance returns a suffix for the error of a give-back that has timed out. The suffix says why kcoord itself may have delayed
// the clients, such as a full disk or a restart. It is "" if there is no such reason.
func (m *Groups) hindrance(move ownership.Move) string {
	if err := room.Check(m.Space); err != nil {
		return "; " + err.Error()
	}
	if move.IsResumed {
		return "; kcoord has restarted or changed its leader meanwhile, so try again"
	}
	return ""
}

// flush is the phase that writes the group's final offsets to the broker. The offsets cannot change meanwhile, because the
// group's requests are held back.
func (m *Groups) flush(ctx context.Context, id string, move ownership.Move) (ownership.Move, error) {
	d, err := askGroup[group.Drained](m, group.Drain{Group: id})
	if err != nil {
		return move, err
	}
	if len(d.Members)+d.Transactions > 0 { // after the members had left, a producer that names no member added offsets to a transaction
		return ownership.Move{Phase: draining, Serves: ownership.Kcoord, Data: move.Data}, nil
	}
	status, err := m.Owners.Inspect(ctx, groupName(id))
	if err != nil {
		return move, err
	}
	if err := m.checkCured(id, status); err != nil {
		return keepGroup(err), nil
	}
	limited, cancel := context.WithTimeout(ctx, maxFlush)
	defer cancel()
	flush := m.Mirror.Flush
	if string(move.Data) == wasStopped {
		flush = m.Mirror.FlushStopped
	}
	err = retryMirror(limited, id, flush)
	switch {
	case ctx.Err() != nil:
		return move, ctx.Err()
	case err != nil:
		return keepGroup(err), nil
	}
	awaitWatcher(ctx, m.Watcher.SyncGivenBack, id, maxWatch)
	return ownership.Move{Phase: deleting, Serves: ownership.Nobody}, nil
}

// retryMirror calls try until it succeeds, ctx ends, or mirror.IsLasting reports that the error will persist.
func retryMirror(ctx context.Context, id string, try func(context.Context, string) error) error {
	var previous error
	backoff := wait.Backoff{Pause: 20 * time.Millisecond, Max: time.Second}
	for {
		err := try(ctx, id)
		if err != nil && ctx.Err() != nil {
			return cmp.Or(previous, err) // the previous error says more than the timeout
		}
		previous = err
		if err == nil || mirror.IsLasting(err) || backoff.Sleep(ctx) != nil {
			return err
		}
	}
}

// keepGroup returns the final phase of a give-back that has failed. The group stays with kcoord.
func keepGroup(reason error) ownership.Move {
	return ownership.Move{Phase: ownership.Done, Serves: ownership.Kcoord, Problem: refusalText(reason)}
}
