package moves

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/internal/adoption/mirror"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
)

const (
	// Take works on up to partitionsAtOnce partitions of __consumer_offsets concurrently. In each partition, it moves either one
	// group that is in use, or a batch of up to idleAtOnce idle groups.
	partitionsAtOnce, idleAtOnce = cluster.FewCallers, 32
	// patience is how long Take waits for a rebalance, a transaction or a member's heartbeat. It is longer than the longest
	// heartbeat interval that Kafka's defaults allow.
	patience = 20 * time.Second
	// idleAfter is the time without requests after which a group counts as idle.
	idleAfter = time.Minute
	// kcoord holds a group's requests while it takes the group over from the broker. During that time, it waits up to maxPending
	// for open transactions, and up to maxCopy for the broker.
	maxPending, maxCopy = 750 * time.Millisecond, 2 * time.Second
	// The watcher records the history of the broker's groups, and a group's move waits for it to catch up. maxFirstRead limits
	// that wait before the move begins. maxWatch limits it while the move delays the group's requests.
	maxFirstRead, maxWatch = 10 * time.Second, 250 * time.Millisecond
	// If a TxnOffsetCommit is in flight when an attempt to take a group begins, the producer gets no response. Its offsets then
	// stay pending, and the attempt fails. So an attempt waits up to maxYield for a moment without such a request. The limit is
	// needed because the commits of many producers may always overlap, and because a follower may never report a response.
	maxYield = time.Second
	// maxAttempts limits how often one command tries to take over a group, because each attempt delays the group's requests.
	maxAttempts = 5
	// maxRelease is how long kcoord keeps trying to remove a group's members at the broker after it has taken over the group.
	// After this time, most of their sessions have expired anyway.
	maxRelease = time.Minute
)

// GroupCommand contains the options of a command that moves groups.
type GroupCommand struct {
	DryRun bool
	Force  bool // accept fetchRisk, and the risk that checkTxnCommits finds

	cause string // see ownership.Move.Cause
}

// Take moves groups from the broker to kcoord. It reads each partition of __consumer_offsets once.
func (m *Groups) Take(ctx context.Context, ids []string, c GroupCommand, report func(Report)) error {
	if err := m.Owners.Check(); err != nil || len(ids) == 0 {
		return err
	}
	r := &reporter{report: report}
	defer r.close()
	topic, topicErr := topiclog.Open(ctx, m.Owners.Cluster, txn.OffsetsTopic)
	if topicErr == nil && topic.Partitions == 0 {
		topicErr = errNoOffsetsTopic
	}
	byPartition, gate := map[int32][]string{}, newGate()
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		switch _, err := m.inspect(ctx, id); {
		case err != nil:
			r.refuse(Report{Name: id}, err)
		case hidesLog(topicErr):
			byPartition[0] = append(byPartition[0], id)
		case topicErr != nil:
			r.refuse(Report{Name: id}, topicErr)
		default:
			p := entity.Partition(id, topic.Partitions)
			byPartition[p] = append(byPartition[p], id)
		}
	}
	topicACLs := sync.OnceValues(func() ([]cluster.ACLs, error) {
		return cluster.TopicACLs(ctx, cluster.Broker(m.Owners.Cluster, cluster.AnyBroker).WithTimeout(patience))
	})
	return each(ctx, slices.Sorted(maps.Keys(byPartition)), partitionsAtOnce, func(ctx context.Context, p int32) error {
		t := taking{Groups: m, source: newSource(topic.Reader(p), byPartition[p]), GroupCommand: c, reporter: r, gate: gate, topicACLs: topicACLs}
		t.source.hidden = topicErr
		return t.run(ctx, byPartition[p])
	})
}

// inspect returns what kcoord has seen of a group that the broker owns. It fails if kcoord cannot take over the group.
func (m *Groups) inspect(ctx context.Context, id string) (ownership.Status, error) {
	if !m.Owners.Covers(groupName(id)) {
		return ownership.Status{}, errNotAtBroker
	}
	status, err := m.Owners.Inspect(ctx, groupName(id))
	switch {
	case err != nil:
		return status, err
	case status.Move != nil:
		return status, ownership.ErrMoving
	case status.Owner != ownership.Kcoord:
		return status, nil
	}
	if d, err := askGroup[group.Drained](m, group.Drain{Group: id}); err != nil || d.Type != "" || len(status.Records) > 0 {
		return status, cmp.Or(err, errUnchanged)
	}
	return status, nil // kcoord stores nothing for the group; it is the owner only briefly, because it treats the group id as new
}

// taking holds the state of one call of Take, for the groups in one partition of __consumer_offsets.
type taking struct {
	*Groups
	*reporter
	GroupCommand
	source *source
	gate   *gate // shared by all partitions of the call

	topicACLs func() ([]cluster.ACLs, error) // asks the broker once for all partitions of the call

	hasBatch atomic.Bool // the current batch has several groups, which all use the field source
}

// candidate is a group that Take tries to move to kcoord. Only one goroutine uses it at a time.
type candidate struct {
	id        string
	attempts  int
	isDone    bool // the group's final report has been sent
	wasUndone bool // the latest attempt began to move the group to kcoord, and was then undone

	report   Report
	obstacle error
}

// round is one pass over the groups in one partition of __consumer_offsets that still have to move to kcoord. It tries each of
// them once.
type round struct {
	older  storage.Offset // an open transaction prevents a take only if it began before this log offset
	isLast bool
}

// run takes the groups over from the broker. If a group is not ready yet, run tries it again in a later round.
func (t *taking) run(ctx context.Context, ids []string) error {
	left := make([]*candidate, len(ids))
	for i, id := range ids {
		left[i] = &candidate{id: id}
		t.send(Report{Name: id}, Running, "reading the broker's records")
	}
	err := t.source.catchUp(ctx)
	if hidesLog(err) {
		t.source.hidden, err = err, nil
	}
	if err == nil && !t.DryRun {
		awaitWatcher(ctx, t.Watcher.Sync, ids[0], maxFirstRead)
	}
	deadline, older := time.Now().Add(patience), t.source.reader.Next()
	backoff := wait.Backoff{Pause: 50 * time.Millisecond, Max: time.Second}
	for err == nil {
		r, position := round{storage.Offset(older), time.Now().After(deadline)}, t.source.reader.Next()
		for batch, areIdle := range t.batches(ctx, left) {
			if err := t.runBatch(ctx, batch, areIdle, r); err != nil {
				return err
			}
			for _, c := range batch {
				if c.isDone {
					t.source.forget(c.id)
				} else if c.wasUndone {
					position = t.source.reader.Next() // the undone move may have interrupted a transaction, which must end before the next attempt
				}
			}
		}
		left, older = slices.DeleteFunc(left, func(c *candidate) bool { return c.isDone }), position
		if len(left) == 0 {
			return nil
		}
		if err = backoff.Sleep(ctx); err == nil {
			err = t.source.catchUp(ctx)
		}
	}
	if ctx.Err() == nil {
		for _, c := range left {
			t.refuse(Report{Name: c.id}, err)
		}
	}
	return ctx.Err()
}

// batches yields the groups that move together, and whether they are idle. A batch needs far less work for each group, but holds
// its requests for longer. So a group moves alone if it is in use, or if an earlier attempt has failed. A dry run batches all
// groups, because it holds no requests.
func (t *taking) batches(ctx context.Context, all []*candidate) iter.Seq2[[]*candidate, bool] {
	return func(yield func([]*candidate, bool) bool) {
		var idle, used []*candidate
		for i, c := range all {
			if !t.DryRun && (c.attempts > 0 || t.isUsed(ctx, c.id)) {
				used = append(used, c)
			} else {
				idle = append(idle, c)
			}
			if len(idle) == idleAtOnce || len(idle) > 0 && i == len(all)-1 {
				if !yield(idle, true) {
					return
				}
				idle = nil
			}
		}
		for _, c := range used {
			if !yield([]*candidate{c}, false) {
				return
			}
		}
	}
}

// isUsed reports whether kcoord may have forwarded a member's request or a commit of the group within idleAfter.
func (t *taking) isUsed(ctx context.Context, id string) bool {
	status, err := t.Owners.Inspect(ctx, groupName(id))
	return err != nil || time.Since(status.Passed) < idleAfter
}

// runBatch checks groups, and then takes over those that have passed. The checks do not change t.source; taking a group over
// does.
func (t *taking) runBatch(ctx context.Context, batch []*candidate, areIdle bool, r round) error {
	defer t.gate.begin(areIdle)()
	t.hasBatch.Store(len(batch) > 1)
	t.atWork.Add(int32(len(batch)))
	defer t.atWork.Add(-int32(len(batch)))
	err := each(ctx, batch, len(batch), func(ctx context.Context, c *candidate) error {
		c.report, c.obstacle = t.check(ctx, c.id, r.older)
		if c.obstacle == nil && areIdle && !t.DryRun && !r.isLast && t.isUsed(ctx, c.id) {
			c.obstacle = notYet{errors.New("a client has just begun to use it")}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return each(ctx, batch, len(batch), func(ctx context.Context, c *candidate) error { return t.decide(ctx, c, r) })
}

// decide acts on the result of a group's check.
func (t *taking) decide(ctx context.Context, c *candidate, r round) error {
	c.isDone, c.wasUndone = true, false
	switch _, mayPass := errors.AsType[notYet](c.obstacle); {
	case mayPass && !r.isLast:
		c.isDone = false
	case errors.Is(c.obstacle, errOnlyGuard):
		t.changeGuard(c.report, true, t.DryRun, t.reporter)
	case c.obstacle != nil:
		t.refuse(c.report, c.obstacle)
	case t.DryRun:
		t.send(c.report, Planned, "no rebalance"+c.report.Detail)
	default:
		c.attempts++
		err := t.take(ctx, c.report, !r.isLast && c.attempts < maxAttempts)
		if !errors.Is(err, errRepeat) {
			return err
		}
		c.isDone, c.wasUndone = false, true
	}
	return nil
}

// take moves one group to kcoord. The move's copy phase reads the broker's records from t.source. If take returns an error, that
// phase may still be running and using t.source.
func (t *taking) take(ctx context.Context, rep Report, mayRepeat bool) error {
	m := t.Groups
	m.mu.Lock()
	isBusy := m.takes[rep.Name] != nil
	if !isBusy {
		m.takes[rep.Name] = t
	}
	m.mu.Unlock()
	if isBusy {
		t.refuse(rep, ownership.ErrMoving)
		return nil
	}
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.takes, rep.Name)
	}()
	first := ownership.Move{To: ownership.Kcoord, Phase: copying, Serves: ownership.Nobody}
	for began := time.Now(); ; time.Sleep(time.Millisecond) { // move fails once ctx has ended
		first.YieldsToCommits = time.Since(began) < maxYield
		if err := m.move(ctx, rep, first, mayRepeat, t.reporter); !errors.Is(err, ownership.ErrCommitInFlight) {
			return err
		}
	}
}

// copy is the phase that stores the broker's group in kcoord's log. If that fails, the move is undone rather than retried,
// because the group's requests are waiting.
func (m *Groups) copy(ctx context.Context, id string, move ownership.Move) ownership.Move {
	m.mu.Lock()
	t := m.takes[id]
	m.mu.Unlock()
	err := errors.New("the take was interrupted: run it again")
	if t != nil && !move.IsResumed {
		ctx, cancel := context.WithTimeout(ctx, maxCopy)
		defer cancel()
		if err = t.store(ctx, id); err != nil && ctx.Err() != nil && t.hasBatch.Load() {
			err = notYet{err} // retry, because the timeout may be due to another group that moves in the same batch
		}
	}
	if err != nil {
		undo := ownership.Move{Phase: undoing, Serves: ownership.Nobody, Problem: refusalText(err)}
		if _, mayPass := errors.AsType[notYet](err); mayPass {
			undo.Data = []byte(wasEarly)
		}
		return undo
	}
	return ownership.Move{Phase: releasing, Serves: ownership.Kcoord}
}

func (t *taking) store(ctx context.Context, id string) error {
	s := t.source
	// The broker reports a classic group as Stable only once it has written the group's generation to __consumer_offsets. So ask
	// for the state first, and read that log afterwards: the read then includes the generation.
	began := time.Now()
	described, err := t.describe(ctx, id, cluster.Query{Depth: cluster.ClassicMembers})
	if err != nil {
		return err
	}
	for {
		if err := s.catchUp(ctx); errors.Is(err, topiclog.ErrThrottled) {
			return notYet{err} // the broker throttles kcoord's reads; undo the move and retry later, so that the group's clients need not wait
		} else if err != nil {
			return err
		}
		var pending error
		err := s.freeze(ctx, func() error {
			records, err := t.records(ctx, id, described)
			switch {
			case err != nil:
				return err
			case records.Pending() > 0:
				pending = errPending(records.Transactions()[0])
				return nil
			}
			return t.storeRecords(ctx, records, described)
		})
		if pending == nil {
			return err
		}
		if time.Since(began) > maxPending || wait.Sleep(ctx, 5*time.Millisecond) != nil {
			return pending
		}
	}
}

// storeRecords checks the final records of a group, and stores them.
func (t *taking) storeRecords(ctx context.Context, records *state.Group, described cluster.Presence) error {
	m, id := t.Groups, records.ID()
	status, err := m.Owners.Inspect(ctx, groupName(id))
	if err == nil {
		err = m.checkCured(id, status)
	}
	if err != nil {
		return err
	}
	taken, err := m.checkRecords(records, described, status.Askers)
	if err == nil {
		_, err = t.checkTxnCommits(id, taken, status.TxnCommits)
	}
	if err == nil && taken.Consumer != nil {
		err = m.CheckConsumerGroups()
	}
	if err != nil {
		return err
	}
	awaitWatcher(ctx, m.Watcher.Sync, id, maxWatch)
	if taken, err = askGroup[group.Taken](m, group.Take{Group: id, Records: records, By: m.actor(id)}); err != nil || taken.Obstacle != "" {
		return cmp.Or(err, errors.New(taken.Obstacle))
	}
	var offsets []cluster.Offset
	records.EachOffset(func(topic string, partition int32, o state.Offset) {
		offsets = append(offsets, cluster.Offset{Topic: topic, Partition: partition, Offset: o.Offset})
	})
	return m.Owners.Write(ctx, groupName(id), ownership.Record{Label: mirror.Label, Value: mirror.Taken(offsets, time.Now())})
}

// release is the phase that removes the group's members at the broker. The broker then also rejects any of their requests that
// are still in flight.
func (m *Groups) release(ctx context.Context, id string, move ownership.Move) (ownership.Move, error) {
	err := m.removeMembers(ctx, id)
	if move.IsResumed || errors.Is(err, cluster.ErrUnanswered) {
		if err := m.expectLateLeave(ctx, id); err != nil {
			return move, err
		}
	}
	if err != nil && time.Since(move.Began).Abs() < maxRelease {
		return move, err
	}
	if err != nil {
		m.Log.Warn().Err(err).Str("group", id).Msg("the members of a taken group stay at the broker until their sessions end, and delay its mirror")
	}
	awaitWatcher(ctx, m.Watcher.Taken, id, maxWatch)
	return ownership.Move{Phase: ownership.Done, Serves: ownership.Kcoord}, nil
}

// expectLateLeave records that a LeaveGroup from kcoord may still reach the broker. A later move of the group back to the broker
// then waits until that request is too old to arrive.
//
// The broker cannot fence the request, and a member of a consumer group rejoins there with its old member id. So the late request
// would remove that member, which would lose its partitions without knowing it.
func (m *Groups) expectLateLeave(ctx context.Context, id string) error {
	status, err := m.Owners.Inspect(ctx, groupName(id))
	if err != nil {
		return err
	}
	note := mirror.Unanswered(status.Records[mirror.Label], time.Now()) // no race: the mirror does not write this record while the group moves to kcoord
	return m.Owners.Write(ctx, groupName(id), ownership.Record{Label: mirror.Label, Value: note})
}

func errPending(t state.OpenTransaction) error {
	return notYet{fmt.Errorf("producer %d has pending offsets in it: wait until its transaction ends", t.Producer)}
}
