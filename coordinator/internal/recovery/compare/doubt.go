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
	// MayBeCommit is true if the transaction may have been committed. Either the restored log had a commit for one of the
	// partitions in Topics, or another partition may already have received the transaction's marker.
	MayBeCommit bool
}

// Search is the result of searching the brokers for open transactions whose decision a restore may have lost.
type Search struct {
	// Suspects contains the transactions that are open at the brokers under a producer id that kcoord does not serve. It omits
	// those whose markers kcoord has stored and will write later. A suspect is in doubt if no coordinator knows it, for example
	// because its transactional id was created after the backup.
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

// PartitionsInDoubt returns the partitions in which a producer's transaction is in doubt. It does not block.
func (c *Comparison) PartitionsInDoubt(id txn.ProducerID) txn.Topics {
	return c.unwritten.topicsOf(id, markerInDoubt)
}

// SearchDoubts updates the transactions in doubt, which are open transactions whose decision a restore may have lost. It forgets
// those that other tools have ended. For a restored log, it also searches for new candidates (see Search.Suspects). After each
// start of the node, every call searches until ConfirmDoubts declares the search complete. If there is nothing to do,
// SearchDoubts asks no broker.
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
	logged, _ := c.loggedProducers() // ignore unreadable shards: their open transactions are then merely reported as suspects too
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

// serves reports whether the producer id of a transactional id is still usable. It loads the transactional id first. If the
// producer id dates from before a restore, the load fences it for good, and the result is false.
func (c *Comparison) serves(id string) bool {
	x, err := c.explain(id)
	return err == nil && !x.Producer.Epoch.Fences()
}

// mayHaveMarker reports whether some partitions may already have the marker of a producer's open transaction. It returns true if
// a partition has seen a later producer epoch than the transaction's. The transaction was then decided, but the brokers do not
// say how. The highest possible epoch does not count, because it only shows that the producer id was retired.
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

// ConfirmDoubts stores some open transactions as being in doubt, so that an operator must commit or abort them. The caller must
// have confirmed that no coordinator knows them. If isComplete is true, SearchDoubts stops looking for further candidates. Set it
// only if all partitions have answered, and some coordinator knows each remaining transaction in Search.Suspects.
func (c *Comparison) ConfirmDoubts(confirmed []InDoubt, isComplete bool) error {
	c.deciding.Lock()
	defer c.deciding.Unlock()
	for _, x := range confirmed {
		topics := x.Topics.Without(c.unwritten.topicsOf(x.Producer.ID, markerDue, markerRestored, markerInDoubt)) // skip the partitions that another caller has already stored
		if err := c.unwritten.put(x.unwrittenMarker(state.Ongoing).as(markerInDoubt, topics)); err != nil {
			return err
		}
	}
	if isComplete {
		c.hasSearched.Store(true)
	}
	return nil
}

// Decide stores an operator's decision to commit or abort a transaction in doubt. The markers are written later, even if the node
// restarts first. x must list exactly the partitions that are in doubt for its producer id. Otherwise Decide returns false and
// changes nothing.
func (c *Comparison) Decide(x InDoubt, commit bool) (isDecided bool, err error) {
	c.deciding.Lock()
	defer c.deciding.Unlock()
	topics := c.PartitionsInDoubt(x.Producer.ID)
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

// forgetEnded checks the transactions in doubt, whose decisions a restore may have lost. If another tool has ended such a
// transaction in some partitions, forgetEnded marks these partitions as settled. It also sets MayBeCommit for the remaining
// partitions, because the tool may have committed the transaction.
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
		_ = c.unwritten.put(m.as(markerInDoubt, x.Topics.Without(ended)), m.as(markerSettled, ended)) // after an error, the next call tries again
	}
}
