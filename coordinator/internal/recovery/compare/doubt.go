package compare

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/wait"
)

// InDoubt is an open transaction whose decision may have been lost in a restore.
type InDoubt struct {
	TransactionalID string // empty if the log lacks the producer id
	Producer        txn.Producer
	Topics          txn.Topics
	// MayBeCommit is true if the log had a commit for one of the partitions, or if another partition may already have received
	// the transaction's marker.
	MayBeCommit bool
}

// Search is what the brokers show after a restore.
type Search struct {
	// Suspects contains the open transactions of producer ids that kcoord does not serve, except those for which kcoord has
	// stored markers to write later. A suspect is in doubt if no coordinator knows it, for example because its transactional id
	// was created after the backup.
	Suspects map[txn.ProducerID]InDoubt
	// Unavailable lists the partitions that could not be searched. They may have further suspects.
	Unavailable txn.Topics
}

// InDoubt returns the stored transactions in doubt, sorted by producer id. It asks no broker.
func (c *Comparison) InDoubt() (all []InDoubt) {
	byProducer := map[txn.ProducerID]InDoubt{}
	for _, m := range c.unwritten.all(markerInDoubt) {
		x := byProducer[m.Producer.ID]
		byProducer[m.Producer.ID] = InDoubt{cmp.Or(x.TransactionalID, m.TransactionalID), m.Producer, x.Topics.With(m.Topics), x.MayBeCommit || m.mayBeCommit()}
	}
	for _, id := range slices.Sorted(maps.Keys(byProducer)) {
		all = append(all, byProducer[id])
	}
	return all
}

// SearchDoubts forgets the transactions in doubt that other tools have ended. For a restored log, it also returns the open
// transactions that may be in doubt (see Search.Suspects). That search begins at each start, and lasts until ConfirmDoubts ends
// it. If there is nothing to do, SearchDoubts asks no broker.
func (c *Comparison) SearchDoubts(ctx context.Context) (Search, error) {
	if c.hasSearched.Load() && len(c.unwritten.all(markerInDoubt)) == 0 {
		return Search{}, nil
	}
	if _, err := wait.Reply(ctx, func(reply func(struct{}, error)) { c.After(func(err error) { reply(struct{}{}, err) }) }); err != nil {
		return Search{}, err
	}
	survey, err := c.survey(ctx)
	if err != nil {
		return Search{}, err
	}
	c.forgetEnded(survey)
	if c.hasSearched.Load() {
		return Search{}, nil
	}
	return Search{c.suspects(survey), survey.Unavailable}, nil
}

func (c *Comparison) suspects(survey marker.Survey) map[txn.ProducerID]InDoubt {
	ids := map[txn.ProducerID]string{}
	logged, _ := c.loggedProducers() // an unreadable shard only adds suspects
	for _, l := range logged {
		ids[l.ID] = l.TransactionalID
	}
	suspects := map[txn.ProducerID]InDoubt{}
	for id, seen := range survey.Producers {
		_, open := partitionsOf(seen)
		open = open.Without(c.unwritten.topicsOf(id, markerDue, markerRestored, markerInDoubt))
		if name, isLogged := ids[id]; len(open) > 0 && !(isLogged && c.serves(name)) {
			suspects[id] = InDoubt{Topics: open, MayBeCommit: mayHaveMarker(seen)}
		}
	}
	return suspects
}

// serves reports whether the producer id of a transactional id can be used. It loads the transactional id, which retires the
// producer id if it comes from before a restore.
func (c *Comparison) serves(id string) bool {
	x, err := c.explain(id)
	return err == nil && !x.Producer.Epoch.Fences()
}

// mayHaveMarker reports whether some partition has seen a later producer epoch than that of an open transaction. If so, the
// transaction was decided, but the brokers do not say how. The markers of a retired producer id do not count.
func mayHaveMarker(seen []marker.PartitionState) bool {
	earliestOpen, latest := txn.Epoch(math.MaxInt16), state.NoEpoch
	for _, p := range seen {
		if p.IsOpen {
			earliestOpen = min(earliestOpen, p.Epoch)
		}
		if !p.Epoch.Fences() {
			latest = max(latest, p.Epoch)
		}
	}
	return earliestOpen < latest
}

// ConfirmDoubts stores open transactions that no coordinator knows as being in doubt. Pass isComplete to end the search, once all
// partitions have answered and a coordinator knows each of the other suspects.
func (c *Comparison) ConfirmDoubts(confirmed []InDoubt, isComplete bool) error {
	c.deciding.Lock()
	defer c.deciding.Unlock()
	for _, x := range confirmed {
		topics := x.Topics.Without(c.unwritten.topicsOf(x.Producer.ID, markerDue, markerRestored, markerInDoubt)) // another caller may have been faster
		if err := c.unwritten.put(x.unwrittenMarker(state.Ongoing).as(markerInDoubt, topics)); err != nil {
			return err
		}
	}
	if isComplete {
		c.hasSearched.Store(true)
	}
	return nil
}

// Decide stores an operator's decision. The markers are written later, also after a restart. Decide returns false and changes
// nothing unless exactly these partitions of the producer id are in doubt.
func (c *Comparison) Decide(x InDoubt, commit bool) (isDecided bool, err error) {
	c.deciding.Lock()
	defer c.deciding.Unlock()
	topics := c.unwritten.topicsOf(x.Producer.ID, markerInDoubt)
	if len(topics) == 0 || !topics.Contain(x.Topics) || !x.Topics.Contain(topics) {
		return false, nil
	}
	decision := state.PrepareAbort
	if commit {
		decision = state.PrepareCommit
	}
	defer wait.Signal(c.unwrittenChanged)
	return true, c.unwritten.put(x.unwrittenMarker(decision).fencing(topics))
}

func (x InDoubt) unwrittenMarker(s state.Status) unwrittenMarker {
	return unwrittenMarker{
		TransactionalID: x.TransactionalID, Producer: x.Producer, Latest: x.Producer.Epoch, Status: s.String(), Since: time.Now(), MayHaveMarker: x.MayBeCommit,
	}
}

// MayHoldCommit reports whether one of the partitions holds a transaction in doubt that may already be partly committed.
func (c *Comparison) MayHoldCommit(id txn.ProducerID, topics txn.Topics) bool {
	return slices.ContainsFunc(c.unwritten.of(id), func(m unwrittenMarker) bool {
		return m.Kind == markerInDoubt && m.mayBeCommit() && len(m.Topics.Within(topics)) > 0
	})
}

// forgetEnded settles the transactions in doubt that another tool has ended. That may have been a commit, so it sets MayBeCommit for
// the producer's other partitions.
func (c *Comparison) forgetEnded(survey marker.Survey) {
	c.deciding.Lock()
	defer c.deciding.Unlock()
	for _, x := range c.InDoubt() {
		_, open := partitionsOf(survey.Producers[x.Producer.ID])
		ended := x.Topics.Within(survey.Answered).Without(open)
		if len(ended) == 0 {
			continue
		}
		x.MayBeCommit = true
		m := x.unwrittenMarker(state.Ongoing)
		_ = c.unwritten.put(m.as(markerInDoubt, x.Topics.Without(ended)), m.as(markerSettled, ended)) // the next survey tries again
	}
}
