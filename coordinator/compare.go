package coordinator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/internal/evidence"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
	txnstate "github.com/kcoord/kcoord/coordinator/txn/state"
)

// compareHistory compares the logs with the brokers once. Transactions wait during that time.
func (n *Node) compareHistory(ctx context.Context) error {
	logged, _ := n.loggedProducers() // unreadable shards must not stop the others
	if len(logged) == 0 && !n.history.noted.Load() {
		return nil
	}
	survey, err := n.survey(ctx)
	if err != nil {
		return err
	}
	cases, _ := n.casesOf(logged, survey)
	n.history.proof = cmp.Or(n.history.proof, n.proveRestore(logged, cases, survey))
	if n.history.proof != "" && !n.history.noted.Load() {
		if err := n.RetireProducers(n.history.proof); err != nil {
			return err
		}
		cases, _ = n.casesOf(logged, survey)
	}
	for _, c := range cases {
		if _, err := n.resolve(c, survey); err != nil {
			return err
		}
	}
	if n.history.noted.Load() {
		n.warnOfUnknown(logged, survey)
	}
	return nil
}

// resolveFrozen retires the restored transactions that still wait for an answer of their partitions. It reports whether
// none is left. Other transactions may run meanwhile.
func (n *Node) resolveFrozen(ctx context.Context) (isDone bool) {
	if !n.history.hasRestore() {
		return true
	}
	logged, listedAll := n.loggedProducers()
	cases, readAll := n.casesOf(logged, marker.Survey{})
	isDone = listedAll && readAll
	cases = slices.DeleteFunc(cases, func(c *evidence.Case) bool { return !c.Logged.Frozen })
	if len(cases) == 0 {
		return isDone
	}
	survey, err := n.survey(ctx)
	if err != nil {
		return false
	}
	for _, c := range cases {
		waits, err := n.resolve(n.newCase(c.Logged, survey), survey)
		isDone = isDone && !waits && err == nil
	}
	return isDone
}

func (n *Node) survey(ctx context.Context) (marker.Survey, error) {
	if n.history.surveyor == nil {
		return marker.Survey{}, nil
	}
	return n.history.surveyor.Survey(ctx)
}

// loggedProducers returns the producers of all shards that can be read.
func (n *Node) loggedProducers() (all []txn.LoggedProducer, isComplete bool) {
	isComplete = true
	for _, s := range n.txns {
		some, err := ask[[]txn.LoggedProducer](s, txn.Request(txn.Producers{}))
		all, isComplete = append(all, some...), isComplete && err == nil
	}
	return all, isComplete
}

// casesOf loads the ids that have an open transaction, or a later epoch at the brokers.
func (n *Node) casesOf(logged []txn.LoggedProducer, survey marker.Survey) (cases []*evidence.Case, isComplete bool) {
	isComplete = true
	for _, l := range logged {
		if !l.IsOpen && !slices.ContainsFunc(survey.Producers[l.ID], func(p marker.PartitionState) bool { return p.IsOpen || p.Epoch > l.Epoch }) {
			continue
		}
		x, err := askTxn[txn.Explanation](n, txn.Explain{TransactionalID: l.TransactionalID})
		isComplete = isComplete && err == nil
		if x.Exists && !x.Quarantined {
			cases = append(cases, n.newCase(x, survey))
		}
	}
	return cases, isComplete
}

func (n *Node) newCase(x txn.Explanation, survey marker.Survey) *evidence.Case {
	unseen := evidence.AtBrokers(x.Topics)
	if n.history.surveyor != nil {
		unseen = unseen.Within(survey.Unavailable).With(unseen.Within(survey.Hidden))
	}
	return &evidence.Case{Logged: x, Seen: survey.Producers[x.Producer.ID], Unseen: unseen, Now: time.Now()}
}

// proveRestore describes the proof of a restore that left no note. It returns "" if there is none.
func (n *Node) proveRestore(logged []txn.LoggedProducer, cases []*evidence.Case, survey marker.Survey) string {
	if n.o.Failover {
		return ""
	}
	for _, c := range cases {
		if x := c.Logged; !x.Frozen && c.ProvesRestore() {
			return fmt.Sprintf("brokers have seen epoch %d of transactional id %q, but the latest producer in the log is %v", c.LatestEpoch(), x.TransactionalID, x.Producer)
		}
	}
	for _, l := range logged {
		for _, p := range survey.Producers[l.ID] {
			if 0 < n.o.PreviousEpoch && n.o.PreviousEpoch < p.CoordinatorEpoch && p.CoordinatorEpoch <= n.o.CoordinatorEpoch {
				return fmt.Sprintf("brokers have a marker of transactional id %q with coordinator epoch %d, but the data folder ends with %d",
					l.TransactionalID, p.CoordinatorEpoch, n.o.PreviousEpoch)
			}
		}
	}
	return ""
}

// resolve acts on the facts about one id. The result waits is true if the id stays frozen.
func (n *Node) resolve(c *evidence.Case, survey marker.Survey) (waits bool, err error) {
	x := c.Logged
	switch unlogged := c.Unlogged(); {
	case x.Frozen && len(c.Unseen.Within(survey.Unavailable)) > 0:
		return true, nil
	case !x.Frozen && c.WasExamined():
		n.warnOfDoubt(x.TransactionalID, unlogged)
	case x.Frozen, x.Producer.Epoch.Fences(), c.ProvesRestore(), !n.o.Failover && c.SuggestsRestore():
		err = n.retire(c.AfterRestore(n.o.Txn.KeepUndecided))
	case len(unlogged) > 0:
		err = n.retire(txn.Retire{TransactionalID: x.TransactionalID, ProducerID: x.Producer.ID, Topics: unlogged})
	case c.EndedEpoch():
		_, err = askTxn[txn.Result](n, txn.EndEpoch{TransactionalID: x.TransactionalID, Producer: x.Producer})
	}
	return false, err
}

func (n *Node) retire(r txn.Retire) error {
	if _, err := askTxn[txn.Result](n, r); err != nil {
		return err
	}
	if len(r.Topics) > 0 || !n.history.noted.Load() {
		n.o.Log.Warn().Str("transactionalId", r.TransactionalID).Strs("aborted", partitionNames(r.Topics)).
			Msg("fenced a producer, because the log does not match its state at the brokers")
	}
	n.warnOfDoubt(r.TransactionalID, r.InDoubt)
	return nil
}

func (n *Node) warnOfDoubt(id string, topics []txn.Topic) {
	if len(topics) > 0 {
		n.o.Log.Error().Str("transactionalId", id).Strs("partitions", partitionNames(topics)).
			Msg("a transaction is in doubt: it may have been committed. It blocks read_committed consumers until you end it; run `kcoord txns find-hanging`")
	}
}

// warnOfUnknown logs that a restore may have left transactions open.
func (n *Node) warnOfUnknown(logged []txn.LoggedProducer, survey marker.Survey) {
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
		n.o.Log.Error().Int("producers", len(unknown)).Msg("brokers have open transactions of producers that are not in the restored log; run `kcoord txns find-hanging` to end them")
	}
	if len(survey.Unavailable) > 0 {
		n.o.Log.Warn().Int("partitions", survey.Unavailable.Len()).Msg("some partitions are unavailable, and their restored transactions wait; run `kcoord txns find-hanging` when they are back")
	}
}

func partitionNames(topics []txn.Topic) (names []string) {
	for topic, partition := range txnstate.TopicsOf(topics...).All() {
		names = append(names, fmt.Sprintf("%s-%d", topic, partition))
	}
	return names
}
