package compare

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/wait"
)

// The pause between two lookups of missing partitions grows slowly, because most of them never return.
const (
	minLookupPause  = 50 * time.Millisecond // while a producer waits
	lookupPause     = time.Second
	lookupPauseStep = 100 * time.Millisecond
	maxLookupPause  = 25 * time.Second
)

// debtRetention limits how long a partition may be missing. If it returns later, an acknowledged commit can be aborted in it.
// So this is no setting, and much longer than any outage.
const debtRetention = 30 * 24 * time.Hour

// VanishedTopics knows the topics that the brokers no longer list.
type VanishedTopics interface {
	LastID(name string) [16]byte
	SawDeletion(name string) bool
}

// NoteMissing stores the markers that a report gives up. It must succeed before the shard gets the report.
func (c *Comparison) NoteMissing(r txn.PartitionsDeleted, vanished VanishedTopics) error {
	x, err := c.explain(r.TransactionalID)
	status, _ := state.StatusOf(x.Status)
	if err != nil || x.Frozen || !status.Preparing() || !x.Updated.Equal(r.Attempt.Decided) {
		return err // the shard ignores this report
	}
	defer wait.Signal(c.debtsChanged)
	d := debtOf(x, debtDue, atBrokers(x.Topics.Within(state.TopicsOf(r.Topics...))))
	d.TopicIDs = map[string][16]byte{}
	var deleted txn.Topics
	for _, t := range d.Topics {
		name := txn.NameAtBroker(t.Name)
		d.TopicIDs[t.Name] = vanished.LastID(name)
		if vanished.SawDeletion(name) {
			deleted = append(deleted, t)
		}
	}
	mayReturn, err := c.holdingOffsets(d.as(debtDue, d.Topics.Without(deleted)))
	if err != nil {
		return err
	}
	return c.debts.put(mayReturn, d.as(debtDue, deleted))
}

// OwedMarkers returns the missing partitions that still need markers of a transactional id.
func (c *Comparison) OwedMarkers(id string) []string {
	var topics txn.Topics
	for _, d := range c.debts.all(debtDue, debtRestored) {
		if d.TransactionalID == id {
			topics = topics.With(d.Topics)
		}
	}
	return partitionNames(topics)
}

func (c *Comparison) isOlder(d debt, age time.Duration) bool {
	return c.o.Until(d.Since.Add(age), age) <= 0
}

// expireDebts gives up the partitions of old debts that the brokers still do not list.
func (c *Comparison) expireDebts(routes map[string]marker.Route) error {
	for _, d := range c.debts.all(debtDue, debtRestored) {
		if !c.isOlder(d, debtRetention) {
			continue
		}
		var missing []txn.Topic
		for topic, partition := range d.Topics.All() {
			if _, exists := routes[txn.NameAtBroker(topic)].Leaders[partition]; !exists {
				missing = append(missing, txn.Topic{Name: topic, Partitions: []int32{partition}})
			}
		}
		if len(missing) == 0 {
			continue
		}
		expired := d.as(debtSettled, state.TopicsOf(missing...))
		if err := c.debts.put(expired); err != nil {
			return err
		}
		c.o.Log.Info().Str("transactionalId", d.TransactionalID).Str("state", d.Status).Strs("partitions", partitionNames(expired.Topics)).
			Msg("missing partitions have not returned for 30 days, so their transaction markers have expired")
	}
	return nil
}

// AwaitsMarker reports whether one of the partitions still needs the marker of a producer's completed transaction. In that
// case it is looked up soon. AwaitsMarker does not block.
func (c *Comparison) AwaitsMarker(id txn.ProducerID, topics txn.Topics) bool {
	awaits := len(c.debts.topicsOf(id, debtDue, debtRestored).Within(topics)) > 0
	if awaits {
		wait.Signal(c.debtsChanged)
	}
	return awaits
}

// followMissing writes the markers of partitions that return, until the context ends. Only this goroutine settles due debts,
// so it never sends a marker after the producer may use the partition again.
func (c *Comparison) followMissing(ctx context.Context) {
	for pause := lookupPause; ; pause = min(pause+lookupPauseStep, maxLookupPause) {
		if err := c.markReturned(ctx); err != nil && ctx.Err() == nil {
			c.o.Log.Debug().Err(err).Msg("the markers of missing partitions wait")
		}
		var retry <-chan time.Time
		if len(c.debts.all(debtDue, debtRestored)) > 0 {
			retry = time.After(pause)
		}
		select {
		case <-retry:
		case <-c.debtsChanged:
			pause = lookupPause
		case <-ctx.Done():
		}
		if wait.Sleep(ctx, minLookupPause) != nil {
			return
		}
	}
}

func (c *Comparison) markReturned(ctx context.Context) error {
	if err := c.debts.put(c.sent.takeWritten()...); err != nil {
		return err
	}
	returned, routes, err := c.returnedDebts(ctx)
	if err != nil || c.o.Brokers == nil {
		return err
	}
	if len(returned) == 0 {
		return c.expireDebts(routes)
	}
	survey, err := c.survey(ctx)
	if err != nil {
		return err
	}
	for _, d := range returned {
		if d.Kind == debtRestored {
			err = c.judgeReturned(d, survey)
		} else {
			err = c.sendMarkers(d, survey, routes)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// returnedDebts returns the parts of the debts whose partitions have a leader again, and no marker in flight.
func (c *Comparison) returnedDebts(ctx context.Context) (returned []debt, _ map[string]marker.Route, _ error) {
	debts := c.debts.all(debtDue, debtRestored)
	if len(debts) == 0 || c.o.Brokers == nil {
		return nil, nil, nil
	}
	var names []string
	for _, d := range debts {
		for _, t := range d.Topics {
			names = append(names, txn.NameAtBroker(t.Name))
		}
	}
	slices.Sort(names)
	routes, err := c.o.Brokers.Route(ctx, slices.Compact(names))
	if err != nil {
		return nil, nil, err
	}
	for _, d := range debts {
		var led []txn.Topic
		for topic, partition := range d.Topics.Without(c.sent.topicsOf(d.Producer.ID)).All() {
			if topic == txn.BrokerOffsetsTopic && c.holdsOwnOffsets(d) {
				continue
			}
			if leader, exists := routes[txn.NameAtBroker(topic)].Leaders[partition]; exists && leader >= 0 {
				led = append(led, txn.Topic{Name: topic, Partitions: []int32{partition}})
			}
		}
		if len(led) == 0 {
			continue
		}
		x, err := c.explain(d.TransactionalID)
		if err != nil || x.Quarantined {
			continue
		}
		d.Topics = state.TopicsOf(led...)
		if x.Producer.ID == d.Producer.ID {
			// The logged transaction writes its own markers. It is a later one if an earlier release has led meanwhile.
			d.Topics = d.Topics.Without(x.Topics)
		}
		if len(d.Topics) > 0 {
			returned = append(returned, d)
		}
	}
	return returned, routes, nil
}

// sendMarkers skips a new topic of the same name, which would refuse the producer's next sequence number after a marker.
// Its partitions do not know the producer. An abort may have no records in a partition either. So a topic with the same id
// still gets that marker, which fences late requests.
func (c *Comparison) sendMarkers(d debt, survey marker.Survey, routes map[string]marker.Route) error {
	known, _ := partitionsOf(survey.Producers[d.Producer.ID])
	var replaced txn.Topics
	for _, t := range d.Topics.Within(survey.Answered).Without(known) {
		before, now := d.TopicIDs[t.Name], routes[txn.NameAtBroker(t.Name)].TopicID
		mayBeNew := before != now && now != [16]byte{}
		if d.isCommit() || mayBeNew {
			replaced = append(replaced, t)
		}
	}
	if due := d.Topics.Without(replaced).Without(survey.Unavailable); len(due) > 0 {
		c.o.Log.Info().Str("transactionalId", d.TransactionalID).Strs("partitions", partitionNames(due)).
			Msg("partitions that were missing or in doubt get their transaction markers")
		c.o.Markers.Send(txn.SendMarkers{
			TransactionalID: c.sent.add(d.as(debtDue, due)), Attempt: txn.Attempt{Producer: txn.Producer{ID: d.Producer.ID, Epoch: d.Latest}},
			Commit: d.isCommit(), Topics: due, TransactionVersion: d.Version,
		})
	}
	return c.debts.put(d.as(debtSettled, replaced))
}

// judgeReturned gives partitions the verdict that they have missed after a restore.
func (c *Comparison) judgeReturned(d debt, survey marker.Survey) error {
	e := evidence{
		logged: txn.Explanation{Status: d.Status, Producer: d.Producer, Latest: d.Latest, Version: d.Version, Topics: d.Topics},
		seen:   survey.Producers[d.Producer.ID], unseen: d.Topics.Within(survey.Hidden),
	}
	if c.surveyor == nil {
		e.unseen = d.Topics
	}
	if silent := d.Topics.Without(survey.Answered).Without(e.unseen); len(silent) > 0 {
		return nil // they may have the only marker of a commit, so the next lookup asks again
	}
	d.MayHaveMarker = d.MayHaveMarker || e.mayHaveEndedPartly()
	known, open := partitionsOf(e.seen)
	doubtful := d.Topics.Within(state.TopicsOf(e.afterRestore().InDoubt...))
	marked := d.Topics.Within(open).Without(doubtful)
	ended := d.Topics.Within(known).With(d.Topics.Within(survey.Answered)).Without(open)
	if err := c.debts.put(d.fencing(marked), d.as(debtInDoubt, doubtful), d.as(debtSettled, ended)); err != nil {
		return err
	}
	c.warnOfDoubt(d.TransactionalID, doubtful)
	if len(marked) > 0 {
		wait.Signal(c.debtsChanged)
	}
	return nil
}

// TakeReport handles a report of the marker.Sender about returned partitions. It returns false for any other report.
func (c *Comparison) TakeReport(req txn.Request) bool {
	switch r := req.(type) {
	case txn.PartitionsDeleted:
		return c.sent.update(r.TransactionalID, r.Attempt, func(j *sentDebt) { j.Topics = j.Topics.Without(state.TopicsOf(r.Topics...)) })
	case txn.MarkersDone:
		return c.sent.update(r.TransactionalID, r.Attempt, func(j *sentDebt) {
			j.isWritten = r.Topics == nil
			wait.Signal(c.debtsChanged)
		})
	}
	return false
}

// sentDebts are the debts that the marker.Sender works on. The Sender has one job for each transactional id, so each debt
// gets a name of its own.
type sentDebts struct {
	mu     sync.Mutex
	count  int
	byName map[string]*sentDebt
}

type sentDebt struct {
	debt
	isWritten bool
}

func (s *sentDebts) add(d debt) (name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count++
	name = fmt.Sprintf("%s (late markers %d)", d.TransactionalID, s.count)
	s.byName[name] = &sentDebt{debt: d}
	return name
}

func (s *sentDebts) update(name string, a txn.Attempt, change func(*sentDebt)) (exists bool) {
	if !a.Decided.IsZero() { // the attempt of a shard
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	j, exists := s.byName[name]
	if exists {
		change(j)
	}
	return exists
}

func (s *sentDebts) topicsOf(id txn.ProducerID) (topics txn.Topics) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, j := range s.byName {
		if j.Producer.ID == id {
			topics = topics.With(j.Topics)
		}
	}
	return topics
}

// takeWritten removes the debts whose markers are written, and returns them as settled.
func (s *sentDebts) takeWritten() (settled []debt) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, j := range s.byName {
		if j.isWritten {
			settled = append(settled, j.as(debtSettled, j.Topics))
			delete(s.byName, name)
		}
	}
	return settled
}
