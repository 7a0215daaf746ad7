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
)

// compare compares the logs with the brokers once. Transactions wait during that time.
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

// resolveFrozen retires the restored transactions that still wait for an answer of their partitions. It reports whether
// none is left. Other transactions may run meanwhile.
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
	return c.surveyor.Survey(ctx)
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

// casesOf loads the ids that have an open transaction, or a later epoch at the brokers.
func (c *Comparison) casesOf(logged []txn.LoggedProducer, survey marker.Survey) (cases []*evidence, isComplete bool) {
	isComplete = true
	for _, l := range logged {
		if !l.IsOpen && !slices.ContainsFunc(survey.Producers[l.ID], func(p marker.PartitionState) bool { return p.IsOpen || p.Epoch > l.Epoch }) {
			continue
		}
		x, err := shards.Ask[txn.Explanation](c.o.Shards.Of(l.TransactionalID), txn.Request(txn.Explain{TransactionalID: l.TransactionalID}))
		isComplete = isComplete && err == nil
		if x.Exists && !x.Quarantined {
			cases = append(cases, c.evidenceOf(x, survey))
		}
	}
	return cases, isComplete
}

func (c *Comparison) evidenceOf(x txn.Explanation, survey marker.Survey) *evidence {
	unseen := atBrokers(x.Topics)
	if c.surveyor != nil {
		unseen = unseen.Within(survey.Unavailable).With(unseen.Within(survey.Hidden))
	}
	return &evidence{logged: x, seen: survey.Producers[x.Producer.ID], unseen: unseen}
}

// proveRestore describes the proof of a restore that left no note. It returns "" if there is none.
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
		for _, p := range survey.Producers[l.ID] {
			if 0 < c.o.PreviousEpoch && c.o.PreviousEpoch < p.CoordinatorEpoch && p.CoordinatorEpoch <= c.o.CoordinatorEpoch {
				return fmt.Sprintf("brokers have a marker of transactional id %q with coordinator epoch %d, but the data folder ends with %d",
					l.TransactionalID, p.CoordinatorEpoch, c.o.PreviousEpoch)
			}
		}
	}
	return ""
}

// resolve acts on the facts about one id. The result waits is true if the id stays frozen.
func (c *Comparison) resolve(e *evidence, survey marker.Survey) (waits bool, err error) {
	x := e.logged
	switch unlogged := e.unlogged(); {
	case x.Frozen && len(e.unseen.Within(survey.Unavailable)) > 0:
		return true, nil
	case !x.Frozen && e.wasExamined():
		c.warnOfDoubt(x.TransactionalID, unlogged)
	case x.Frozen, x.Producer.Epoch.Fences(), e.provesRestore(), !c.o.Failover && e.suggestsRestore():
		err = c.retire(e.afterRestore(c.o.KeepUndecided))
	case len(unlogged) > 0:
		err = c.retire(txn.Retire{TransactionalID: x.TransactionalID, ProducerID: x.Producer.ID, Topics: unlogged})
	case e.endedEpoch():
		_, err = c.o.Shards.Ask(txn.EndEpoch{TransactionalID: x.TransactionalID, Producer: x.Producer})
	}
	return false, err
}

func (c *Comparison) retire(r txn.Retire) error {
	if _, err := c.o.Shards.Ask(r); err != nil {
		return err
	}
	if len(r.Topics) > 0 || !c.noted.Load() {
		c.o.Log.Warn().Str("transactionalId", r.TransactionalID).Strs("aborted", partitionNames(r.Topics)).
			Msg("fenced a producer, because the log does not match its state at the brokers")
	}
	c.warnOfDoubt(r.TransactionalID, r.InDoubt)
	return nil
}

func (c *Comparison) warnOfDoubt(id string, topics []txn.Topic) {
	if len(topics) > 0 {
		c.o.Log.Error().Str("transactionalId", id).Strs("partitions", partitionNames(topics)).
			Msg("a transaction is in doubt: it may have been committed. It blocks read_committed consumers until you end it; run `kcoord txns find-hanging`")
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
		c.o.Log.Error().Int("producers", len(unknown)).Msg("brokers have open transactions of producers that are not in the restored log; run `kcoord txns find-hanging` to see whether they hang")
	}
	if len(survey.Unavailable) > 0 {
		c.o.Log.Warn().Int("partitions", survey.Unavailable.Len()).Msg("some partitions are unavailable, and their restored transactions wait; run `kcoord txns find-hanging` when they are back")
	}
}

func partitionNames(topics []txn.Topic) (names []string) {
	for topic, partition := range txnstate.TopicsOf(topics...).All() {
		names = append(names, fmt.Sprintf("%s-%d", topic, partition))
	}
	return names
}
