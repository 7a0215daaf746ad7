package compare

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
	txnstate "github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/wait"
)

// compare runs one comparison of the logged transactions with the producers' state at the brokers. Transactions wait until it has
// finished.
func (c *Comparison) compare(ctx context.Context) error {
	logged, _ := c.loggedProducers() // unreadable shards must not stop the others
	if len(logged) == 0 && !c.noted.Load() {
		return nil
	}
	survey, err := c.survey(ctx)
	if err != nil {
		return err
	}
	cases, _ := c.casesOf(logged, survey)
	c.proof = cmp.Or(c.proof, c.proveRestore(logged, cases, survey))
	if c.proof != "" && !c.noted.Load() {
		if err := c.RetireProducers(c.proof); err != nil {
			return err
		}
		cases, _ = c.casesOf(logged, survey)
	}
	// If a broker has a marker with a higher coordinator epoch than kcoord's, kcoord's log must have been restored. ExceedEpoch
	// raises kcoord's epoch and so destroys this evidence. It must therefore run after RetireProducers, which records the
	// restore. In the opposite order, a crash between the two calls could leave the restore undetected.
	if err := c.o.Markers.ExceedEpoch(latestCoordinatorEpoch(logged, survey)); err != nil {
		return err
	}
	c.forgetEnded(survey)
	for _, e := range cases {
		if _, err := c.resolve(e, survey); err != nil {
			return err
		}
	}
	if c.noted.Load() {
		c.warnOfUnknown(logged, survey)
	}
	return nil
}

// resolveFrozen handles the transactions from a restored log that still wait for their partitions to answer. It retires their
// producer ids where it can, and reports whether none of them is left. Other transactions may run meanwhile.
func (c *Comparison) resolveFrozen(ctx context.Context) (isDone bool) {
	if !c.hasRestore() {
		return true
	}
	logged, listedAll := c.loggedProducers()
	cases, readAll := c.casesOf(logged, marker.Survey{})
	isDone = listedAll && readAll
	cases = slices.DeleteFunc(cases, func(e *evidence) bool { return !e.logged.Frozen })
	if len(cases) == 0 {
		return isDone
	}
	survey, err := c.survey(ctx)
	if err != nil {
		return false
	}
	for _, e := range cases {
		waits, err := c.resolve(c.evidenceOf(e.logged, survey), survey)
		isDone = isDone && !waits && err == nil
	}
	return isDone
}

func (c *Comparison) survey(ctx context.Context) (marker.Survey, error) {
	if c.surveyor == nil {
		return marker.Survey{}, nil
	}
	return c.surveyor.Survey(ctx, nil)
}

// loggedProducers returns the producers of all shards that can be read.
func (c *Comparison) loggedProducers() (all []txn.LoggedProducer, isComplete bool) {
	isComplete = true
	for _, s := range c.o.Shards {
		some, err := shards.Ask[[]txn.LoggedProducer](s, txn.Request(txn.Producers{}))
		all, isComplete = append(all, some...), isComplete && err == nil
	}
	return all, isComplete
}

// casesOf returns the evidence for each transactional id that has an open transaction, or whose producer has a later epoch at the
// brokers than in the log.
func (c *Comparison) casesOf(logged []txn.LoggedProducer, survey marker.Survey) (cases []*evidence, isComplete bool) {
	isComplete = true
	for _, l := range logged {
		if !l.IsOpen && !slices.ContainsFunc(survey.Producers[l.ID], func(p marker.PartitionState) bool { return p.IsOpen || p.Epoch > l.Epoch }) {
			continue
		}
		x, err := c.explain(l.TransactionalID)
		isComplete = isComplete && err == nil
		if x.Exists && !x.Quarantined {
			cases = append(cases, c.evidenceOf(x, survey))
		}
	}
	return cases, isComplete
}

func (c *Comparison) explain(id string) (txn.Explanation, error) {
	return shards.Ask[txn.Explanation](c.o.Shards.Of(id), txn.Request(txn.Explain{TransactionalID: id}))
}

func (c *Comparison) evidenceOf(x txn.Explanation, survey marker.Survey) *evidence {
	id, logged := x.Producer.ID, atBrokers(x.Topics)
	e := &evidence{logged: x, seen: survey.Producers[id], unseen: logged, unmarked: c.unwritten.topicsOf(id, markerDue, markerRestored).Without(logged)}
	if c.surveyor != nil {
		known, _ := partitionsOf(e.seen)
		e.unseen = logged.Within(survey.Unavailable).With(logged.Within(survey.Hidden))
		e.missing = logged.Without(e.unseen).Without(survey.Answered).Without(known)
	}
	return e
}

// latestCoordinatorEpoch returns the highest coordinator epoch in the markers of some producers, or -1.
func latestCoordinatorEpoch(logged []txn.LoggedProducer, survey marker.Survey) int32 {
	latest := int32(-1)
	for _, l := range logged {
		for _, p := range survey.Producers[l.ID] {
			if p.CoordinatorEpoch < marker.MaxFollowedEpoch {
				latest = max(latest, p.CoordinatorEpoch)
			}
		}
	}
	return latest
}

// proveRestore describes the evidence for a restore that was not declared to kcoord. It returns "" if there is none.
func (c *Comparison) proveRestore(logged []txn.LoggedProducer, cases []*evidence, survey marker.Survey) string {
	if c.o.Failover {
		return ""
	}
	for _, e := range cases {
		if x := e.logged; !x.Frozen && e.provesRestore() {
			return fmt.Sprintf("brokers have seen epoch %d of transactional id %q, but the latest producer in the log is %v", e.latestEpoch(), x.TransactionalID, x.Producer)
		}
	}
	for _, l := range logged {
		// Retired producer ids are no evidence. Their markers may date from before a restore that kcoord already knows about.
		seen := latestCoordinatorEpoch([]txn.LoggedProducer{l}, survey)
		if !l.Epoch.Fences() && 0 < c.o.PreviousEpoch && c.o.PreviousEpoch < seen {
			return fmt.Sprintf("brokers have a marker of transactional id %q with coordinator epoch %d, but the data folder ends with %d",
				l.TransactionalID, seen, c.o.PreviousEpoch)
		}
	}
	return ""
}

// resolve acts on the evidence about one transactional id. It returns true if the id's transaction must keep waiting, because
// some of its partitions have not answered.
func (c *Comparison) resolve(e *evidence, survey marker.Survey) (waits bool, err error) {
	x := e.logged
	switch {
	case x.Frozen && len(e.unseen.Within(survey.Unavailable)) > 0:
		return true, nil
	case !x.Frozen && e.wasExamined():
		err = c.leaveInDoubt(e, e.unexplained())
	case x.Frozen, x.Producer.Epoch.Fences(), e.provesRestore(), !c.o.Failover && e.suggestsRestore():
		err = c.retireRestored(e)
	case len(e.unexplained()) > 0: // the log is complete after an election, so the logged transaction still gets its markers
		if err = c.leaveInDoubt(e, e.unlogged()); err == nil {
			err = c.retire(txn.Retire{TransactionalID: x.TransactionalID, ProducerID: x.Producer.ID, InDoubt: e.unlogged()})
		}
	case e.endedEpoch():
		_, err = c.o.Shards.Ask(txn.EndEpoch{TransactionalID: x.TransactionalID, Producer: x.Producer})
	}
	return false, err
}

// leaveInDoubt stores that an operator must end the producer's open transaction in some partitions.
func (c *Comparison) leaveInDoubt(e *evidence, topics txn.Topics) error {
	c.warnOfDoubt(e.logged.TransactionalID, topics)
	return c.ConfirmDoubts([]InDoubt{{TransactionalID: e.logged.TransactionalID, Producer: e.logged.Producer, Topics: topics, MayBeCommit: mayHaveMarker(e.seen)}}, false)
}

// retireRestored retires the producer id of a transaction from a restored log. It first stores the partitions that cannot get a
// marker now, because the record of the transactional id will no longer list them afterwards.
func (c *Comparison) retireRestored(e *evidence) error {
	r := e.afterRestore()
	doubtful := txnstate.TopicsOf(r.InDoubt...)
	logged := unwrittenOf(e.logged, markerInDoubt, doubtful.Within(e.logged.Topics))
	logged.MayHaveMarker = e.mayHaveEndedPartly()
	later := logged.as(markerInDoubt, doubtful.Without(logged.Topics).Without(c.PartitionsInDoubt(r.ProducerID)))
	later.Status = txnstate.Ongoing.String() // the logged commit or abort does not apply to these partitions
	missing, err := c.holdingOffsets(unwrittenOf(e.logged, markerRestored, e.missing))
	if err != nil {
		return err
	}
	// A missing partition may hold the open transaction with the logged epoch. That transaction may be partly ended if any other
	// partition has seen a later epoch, because the epoch may come from the transaction's marker.
	missing.MayHaveMarker = logged.MayHaveMarker || e.some(func(p marker.PartitionState) bool {
		return p.Epoch > e.logged.Producer.Epoch && !p.Epoch.Fences()
	})
	if err := c.unwritten.put(missing, logged, later); err != nil {
		return err
	}
	defer wait.Signal(c.unwrittenChanged)
	c.warnOfDoubt(r.TransactionalID, r.InDoubt)
	return c.retire(r)
}

func (c *Comparison) retire(r txn.Retire) error {
	if _, err := c.o.Shards.Ask(r); err != nil {
		return err
	}
	if !c.noted.Load() {
		c.o.Log.Warn().Str("transactionalId", r.TransactionalID).Msg("fenced a producer, because the log does not match its state at the brokers")
	}
	return nil
}

func (c *Comparison) warnOfDoubt(id string, topics []txn.Topic) {
	if len(topics) > 0 {
		c.o.Log.Error().Str("transactionalId", id).Strs("partitions", partitionNames(topics)).
			Msg("a transaction is in doubt: it may have been committed. It blocks read_committed consumers until you end it; run `kcoord txns in-doubt`")
	}
}

// warnOfUnknown logs that a restore may have left transactions open.
func (c *Comparison) warnOfUnknown(logged []txn.LoggedProducer, survey marker.Survey) {
	unknown := map[txn.ProducerID]bool{}
	for id, partitions := range survey.Producers {
		if slices.ContainsFunc(partitions, func(p marker.PartitionState) bool { return p.IsOpen }) {
			unknown[id] = true
		}
	}
	for _, l := range logged {
		delete(unknown, l.ID)
	}
	if len(unknown) > 0 {
		c.o.Log.Error().Int("producers", len(unknown)).Msg("brokers have open transactions of producers that are not in the restored log; run `kcoord txns in-doubt` to see whether they need your decision")
	}
	if len(survey.Unavailable) > 0 {
		c.o.Log.Warn().Int("partitions", survey.Unavailable.Len()).Msg("some partitions are unavailable, and may have transactions in doubt; run `kcoord txns in-doubt` when the partitions are back")
	}
}

func partitionNames(topics []txn.Topic) (names []string) {
	for topic, partition := range txnstate.TopicsOf(topics...).All() {
		names = append(names, fmt.Sprintf("%s-%d", topic, partition))
	}
	return names
}
