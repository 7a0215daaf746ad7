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

// The pause between two lookups of missing partitions grows step by step, because most missing partitions never reappear.
const (
	minLookupPause  = 50 * time.Millisecond // applies while a producer waits for a partition
	lookupPause     = time.Second
	lookupPauseStep = 100 * time.Millisecond
	maxLookupPause  = 25 * time.Second
)

// markerRetention is how long kcoord keeps the marker for a partition that the brokers no longer list. If the partition returns
// after that time, its transaction needs an operator. So this time is not configurable, and is much longer than any
// outage.
const markerRetention = 30 * 24 * time.Hour

// VanishedTopics knows the topics that the brokers no longer list.
type VanishedTopics interface {
	LastID(name string) [16]byte
	SawDeletion(name string) bool
}

// NoteMissing handles a report that the brokers no longer list some partitions of a transaction. It stores the markers for these
// partitions, so that they can be written later. NoteMissing must succeed before the report is passed to the shard.
func (c *Comparison) NoteMissing(r txn.PartitionsDeleted, vanished VanishedTopics) error {
	x, err := c.explain(r.TransactionalID)
	status, _ := state.StatusOf(x.Status)
	if err != nil || x.Frozen || !status.Preparing() || !x.Updated.Equal(r.Attempt.Decided) {
		return err // store nothing, because the shard will ignore this report
	}
	defer wait.Signal(c.unwrittenChanged)
	m := unwrittenOf(x, markerDue, atBrokers(x.Topics.Within(state.TopicsOf(r.Topics...))))
	m.TopicIDs = map[string][16]byte{}
	var deleted txn.Topics
	for _, t := range m.Topics {
		name := txn.NameAtBroker(t.Name)
		m.TopicIDs[t.Name] = vanished.LastID(name)
		if vanished.SawDeletion(name) {
			deleted = append(deleted, t)
		}
	}
	mayReturn, err := c.holdingOffsets(m.as(markerDue, m.Topics.Without(deleted)))
	if err != nil {
		return err
	}
	return c.unwritten.put(mayReturn, m.as(markerDue, deleted))
}

// UnwrittenMarkers returns the partitions that still need markers of a transactional id, but that the brokers no longer list.
func (c *Comparison) UnwrittenMarkers(id string) []string {
	var topics txn.Topics
	for _, m := range c.unwritten.all(markerDue, markerRestored) {
		if m.TransactionalID == id {
			topics = topics.With(m.Topics)
		}
	}
	return partitionNames(topics)
}

func (c *Comparison) isOlder(m unwrittenMarker, age time.Duration) bool {
	return c.o.Until(m.Since.Add(age), age) <= 0
}

// expireMarkers drops old stored markers if the brokers still do not list their partitions.
func (c *Comparison) expireMarkers(routes map[string]marker.Route) error {
	for _, m := range c.unwritten.all(markerDue, markerRestored) {
		if !c.isOlder(m, markerRetention) {
			continue
		}
		var missing []txn.Topic
		for topic, partition := range m.Topics.All() {
			if _, exists := routes[txn.NameAtBroker(topic)].Leaders[partition]; !exists {
				missing = append(missing, txn.Topic{Name: topic, Partitions: []int32{partition}})
			}
		}
		if len(missing) == 0 {
			continue
		}
		expired := m.as(markerSettled, state.TopicsOf(missing...))
		if err := c.unwritten.put(expired); err != nil {
			return err
		}
		c.o.Log.Info().Str("transactionalId", m.TransactionalID).Str("state", m.Status).Strs("partitions", partitionNames(expired.Topics)).
			Msg("missing partitions have not returned for 30 days, so their transaction markers have expired")
	}
	return nil
}

// AwaitsMarker reports whether one of the partitions still needs the marker of a producer's completed transaction. If so, it
// triggers an early lookup of that partition. AwaitsMarker does not block.
func (c *Comparison) AwaitsMarker(id txn.ProducerID, topics txn.Topics) bool {
	awaits := len(c.unwritten.topicsOf(id, markerDue, markerRestored).Within(topics)) > 0
	if awaits {
		wait.Signal(c.unwrittenChanged)
	}
	return awaits
}

// followMissing writes the stored markers of missing partitions when these partitions return. It runs until the context ends. A
// producer may use a returned partition again only after the partition's marker is recorded as settled. Only this goroutine
// settles these markers, so it cannot send one after the producer has resumed.
func (c *Comparison) followMissing(ctx context.Context) {
	for pause := lookupPause; ; pause = min(pause+lookupPauseStep, maxLookupPause) {
		if err := c.markReturned(ctx); err != nil && ctx.Err() == nil {
			c.o.Log.Debug().Err(err).Msg("the markers of missing partitions wait")
		}
		var retry <-chan time.Time
		if len(c.unwritten.all(markerDue, markerRestored)) > 0 {
			retry = time.After(pause)
		}
		select {
		case <-retry:
		case <-c.unwrittenChanged:
			pause = lookupPause
		case <-ctx.Done():
		}
		if wait.Sleep(ctx, minLookupPause) != nil {
			return
		}
	}
}

func (c *Comparison) markReturned(ctx context.Context) error {
	if err := c.unwritten.put(c.sent.takeWritten()...); err != nil {
		return err
	}
	returned, routes, err := c.returnedMarkers(ctx)
	if err != nil || c.o.Brokers == nil {
		return err
	}
	if len(returned) == 0 {
		return c.expireMarkers(routes)
	}
	survey, err := c.survey(ctx)
	if err != nil {
		return err
	}
	for _, m := range returned {
		if m.Kind == markerRestored {
			err = c.judgeReturned(m, survey)
		} else {
			err = c.sendMarkers(m, survey, routes)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// returnedMarkers returns the unwritten markers whose partitions have a leader again. It skips partitions with a marker in
// flight.
func (c *Comparison) returnedMarkers(ctx context.Context) (returned []unwrittenMarker, _ map[string]marker.Route, _ error) {
	markers := c.unwritten.all(markerDue, markerRestored)
	if len(markers) == 0 || c.o.Brokers == nil {
		return nil, nil, nil
	}
	var names []string
	for _, m := range markers {
		for _, t := range m.Topics {
			names = append(names, txn.NameAtBroker(t.Name))
		}
	}
	slices.Sort(names)
	routes, err := c.o.Brokers.Route(ctx, slices.Compact(names))
	if err != nil {
		return nil, nil, err
	}
	for _, m := range markers {
		var led []txn.Topic
		for topic, partition := range m.Topics.Without(c.sent.topicsOf(m.Producer.ID)).All() {
			if topic == txn.BrokerOffsetsTopic && c.holdsOwnOffsets(m) {
				continue
			}
			if leader, exists := routes[txn.NameAtBroker(topic)].Leaders[partition]; exists && leader >= 0 {
				led = append(led, txn.Topic{Name: topic, Partitions: []int32{partition}})
			}
		}
		if len(led) == 0 {
			continue
		}
		x, err := c.explain(m.TransactionalID)
		if err != nil || x.Quarantined {
			continue
		}
		m.Topics = state.TopicsOf(led...)
		if x.Producer.ID == m.Producer.ID {
			// Leave out the partitions of the transaction that kcoord's log has for this producer, because that transaction
			// writes its own markers. It may be later than the transaction of the stored marker m. That can happen if a node with
			// an older release was the leader in between.
			m.Topics = m.Topics.Without(x.Topics)
		}
		if len(m.Topics) > 0 {
			returned = append(returned, m)
		}
	}
	return returned, routes, nil
}

// sendMarkers sends a stored marker to partitions that were missing and have returned. It skips a topic that was deleted and
// created again, because after a marker the new topic would refuse the producer's next sequence number.
//
// For a commit, a topic counts as recreated if its partitions do not know the producer. For an abort, the topic id must differ
// too, because an aborted transaction may have written no records to the old topic. That topic still needs the marker, which
// fences late requests.
func (c *Comparison) sendMarkers(m unwrittenMarker, survey marker.Survey, routes map[string]marker.Route) error {
	known, _ := partitionsOf(survey.Producers[m.Producer.ID])
	var replaced txn.Topics
	for _, t := range m.Topics.Within(survey.Answered).Without(known) {
		before, now := m.TopicIDs[t.Name], routes[txn.NameAtBroker(t.Name)].TopicID
		mayBeNew := before != now && now != [16]byte{}
		if m.isCommit() || mayBeNew {
			replaced = append(replaced, t)
		}
	}
	if due := m.Topics.Without(replaced).Without(survey.Unavailable); len(due) > 0 {
		c.o.Log.Info().Str("transactionalId", m.TransactionalID).Strs("partitions", partitionNames(due)).
			Msg("partitions that were missing or in doubt get their transaction markers")
		c.o.Markers.Send(txn.SendMarkers{
			TransactionalID: c.sent.add(m.as(markerDue, due)), Attempt: txn.Attempt{Producer: txn.Producer{ID: m.Producer.ID, Epoch: m.Latest}},
			Commit: m.isCommit(), Topics: due, TransactionVersion: m.Version,
		})
	}
	return c.unwritten.put(m.as(markerSettled, replaced))
}

// judgeReturned handles partitions that were missing during the comparison after a restore, and have now returned. It decides for
// each one whether it gets the marker, is in doubt, or needs nothing.
func (c *Comparison) judgeReturned(m unwrittenMarker, survey marker.Survey) error {
	e := evidence{
		logged: txn.Explanation{Status: m.Status, Producer: m.Producer, Latest: m.Latest, Version: m.Version, Topics: m.Topics},
		seen:   survey.Producers[m.Producer.ID], unseen: m.Topics.Within(survey.Hidden),
	}
	if c.surveyor == nil {
		e.unseen = m.Topics
	}
	if silent := m.Topics.Without(survey.Answered).Without(e.unseen); len(silent) > 0 {
		return nil // a partition that has not answered may hold the only marker of a commit, so ask again at the next lookup
	}
	m.MayHaveMarker = m.MayHaveMarker || e.mayHaveEndedPartly()
	known, open := partitionsOf(e.seen)
	doubtful := m.Topics.Within(state.TopicsOf(e.afterRestore().InDoubt...))
	marked := m.Topics.Within(open).Without(doubtful)
	ended := m.Topics.Within(known).With(m.Topics.Within(survey.Answered)).Without(open)
	if err := c.unwritten.put(m.fencing(marked), m.as(markerInDoubt, doubtful), m.as(markerSettled, ended)); err != nil {
		return err
	}
	c.warnOfDoubt(m.TransactionalID, doubtful)
	if len(marked) > 0 {
		wait.Signal(c.unwrittenChanged)
	}
	return nil
}

// TakeReport handles a report of the marker.Sender, if the report is about stored markers that were sent to partitions that had
// been missing. It returns false for any other report.
func (c *Comparison) TakeReport(req txn.Request) bool {
	switch r := req.(type) {
	case txn.PartitionsDeleted:
		return c.sent.update(r.TransactionalID, r.Attempt, func(j *sentMarker) { j.Topics = j.Topics.Without(state.TopicsOf(r.Topics...)) })
	case txn.MarkersDone:
		return c.sent.update(r.TransactionalID, r.Attempt, func(j *sentMarker) {
			j.isWritten = r.Topics == nil
			wait.Signal(c.unwrittenChanged)
		})
	}
	return false
}

// sentMarkers are the markers that the marker.Sender is working on. The Sender runs one job for each transactional id, so each
// marker is sent under a made-up id of its own.
type sentMarkers struct {
	mu     sync.Mutex
	count  int
	byName map[string]*sentMarker
}

type sentMarker struct {
	unwrittenMarker
	isWritten bool
}

func (s *sentMarkers) add(m unwrittenMarker) (name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count++
	name = fmt.Sprintf("%s (late markers %d)", m.TransactionalID, s.count)
	s.byName[name] = &sentMarker{unwrittenMarker: m}
	return name
}

func (s *sentMarkers) update(name string, a txn.Attempt, change func(*sentMarker)) (exists bool) {
	if !a.Decided.IsZero() { // only the markers that a shard sends have a decision time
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

func (s *sentMarkers) topicsOf(id txn.ProducerID) (topics txn.Topics) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, j := range s.byName {
		if j.Producer.ID == id {
			topics = topics.With(j.Topics)
		}
	}
	return topics
}

// takeWritten removes the markers that have been written, and returns them with the kind markerSettled.
func (s *sentMarkers) takeWritten() (settled []unwrittenMarker) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, j := range s.byName {
		if j.isWritten {
			settled = append(settled, j.as(markerSettled, j.Topics))
			delete(s.byName, name)
		}
	}
	return settled
}
