package lags

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// Blocking is the first open transaction in some partitions. read_committed consumers cannot read past it.
type Blocking struct {
	diagnosis.Blocker
	Client     txn.Client // zero unless kcoord coordinates the transaction
	Partitions []entity.TopicPartition

	since time.Time // the transaction began at this time or earlier
}

// longOpen is the age at which an open transaction is reported even for groups that have not yet read up to its first record.
// Most transactions end much sooner.
const longOpen = 10 * time.Second

// hasReached reports whether a consumer at offset has reached the last stable offset, where the open transaction begins. One
// offset earlier also counts, because the marker of an earlier transaction may be there. Consumers do not read markers, so their
// offset may stay at the marker.
func hasReached(offset, stable int64) bool { return offset == stable || offset+1 == stable }

// blockerFinder finds the open transactions that consumers wait for, and their transactional ids.
type blockerFinder struct {
	inspector *inspect.Inspector
	brokers   Brokers
}

// addBlocking adds the transactions that each group waits for. It asks only about partitions with unread records.
func (f blockerFinder) addBlocking(ctx context.Context, groups []Details) {
	ends := map[entity.TopicPartition]int64{}
	for _, d := range groups {
		for _, p := range d.Partitions {
			if p.hasUnread() {
				ends[p.TopicPartition] = p.Log.End
			}
		}
	}
	stable, stableErr := f.brokers.StableOffsets(ctx, ends)
	first, firstErr := f.firstOpen(ctx, slices.Collect(maps.Keys(stable)))
	var found []*Blocking
	for i := range groups {
		d := &groups[i]
		for _, p := range d.Partitions {
			b, at := first[p.TopicPartition], stable[p.TopicPartition]
			if b == nil || !p.hasUnread() || p.next() > at { // only read_uncommitted consumers get past the stable offset
				continue
			}
			if hasReached(p.next(), at) || time.Since(b.since) > longOpen {
				d.block(p.TopicPartition, *b)
			}
		}
		found = append(found, d.Blocking...)
	}
	err := cmp.Or(stableErr, firstErr, f.nameAtBroker(ctx, found))
	for i := range groups {
		if err != nil && slices.ContainsFunc(groups[i].Partitions, func(p Partition) bool { return p.hasUnread() }) {
			groups[i].BlockingUnknown = err
		}
	}
}

func (p *Partition) hasUnread() bool {
	return p.Log != nil && !p.IsUnsubscribed && p.next() < p.Log.End
}

// next returns the offset at which the group continues to read. Without an offset, that is the start of the log.
func (p *Partition) next() int64 {
	if p.Offset >= 0 {
		return p.Offset
	}
	return p.Log.Start
}

// block records that a transaction blocks the group in partition p. If d.Blocking already lists the transaction, block adds the
// partition to that entry.
func (d *Details) block(p entity.TopicPartition, by Blocking) {
	for _, b := range d.Blocking {
		if b.ProducerID == by.ProducerID && b.TransactionalID == by.TransactionalID {
			b.Partitions = append(b.Partitions, p)
			return
		}
	}
	by.Partitions = []entity.TopicPartition{p}
	d.Blocking = append(d.Blocking, &by)
}

// blockersAt returns the open transactions that block lagging groups at their committed offsets. After an error, some
// transactions are missing from the result, or lack their transactional id. A blocked group is still reported as stuck in that
// case, because its offset does not move.
func (f blockerFinder) blockersAt(ctx context.Context, snapshot *lag.Snapshot) map[lag.Position]*diagnosis.Blocker {
	stable, _ := f.brokers.StableOffsets(ctx, snapshot.LateEnds)
	if len(stable) == 0 {
		return nil
	}
	blockers := map[lag.Position]*diagnosis.Blocker{}
	var blocked []entity.TopicPartition
	for g := range snapshot.Groups() {
		for late := range g.Late() {
			p := lag.PositionOf(&late)
			if at, isOpen := stable[p.Partition]; isOpen && hasReached(p.Offset, at) && !g.Rule.IsIgnored && blockers[p] == nil {
				blockers[p] = &diagnosis.Blocker{ProducerID: -1}
				blocked = append(blocked, p.Partition)
			}
		}
	}
	first, _ := f.firstOpen(ctx, blocked)
	_ = f.nameAtBroker(ctx, slices.Collect(maps.Values(first)))
	for p := range blockers {
		if b := first[p.Partition]; b != nil {
			blockers[p] = &b.Blocker
		}
	}
	return blockers
}

// firstOpen returns the first open transaction in each partition. It sets the transactional id only if kcoord coordinates the
// transaction.
func (f blockerFinder) firstOpen(ctx context.Context, partitions []entity.TopicPartition) (map[entity.TopicPartition]*Blocking, error) {
	if len(partitions) == 0 {
		return nil, nil
	}
	open, covered, brokerErr := f.brokers.OpenTxns(ctx, entity.ByTopic(partitions))
	if len(covered.Failures) > 0 {
		brokerErr = errors.New(covered.Failures[0])
	}
	producers := map[entity.TopicPartition]kadm.DescribedProducer{}
	for o, d := range open {
		if other, ok := producers[o.TopicPartition]; !ok || o.Start < other.CurrentTxnStartOffset {
			producers[o.TopicPartition] = d
		}
	}
	var ids []int64
	for _, d := range producers {
		ids = append(ids, d.ProducerID)
	}
	own, err := f.ownTxns(ctx, ids)
	if err != nil {
		return nil, err
	}
	inDoubt := map[int64]coordinator.InDoubt{}
	if node := f.inspector.Node(); node != nil {
		for _, x := range node.Doubts().InDoubt() {
			inDoubt[int64(x.Producer.ID)] = x
		}
	}
	first := map[entity.TopicPartition]*Blocking{}
	for p, d := range producers {
		b := &Blocking{Blocker: diagnosis.Blocker{ProducerID: d.ProducerID}, since: time.UnixMilli(d.LastTimestamp)}
		if x := own[d.ProducerID]; inspect.HasPartition(x.Topics, p) {
			b.TransactionalID, b.Client = x.TransactionalID, x.Owner
			b.Started, b.since, b.Obstacle = x.Started, x.Started, x.Obstacle
		} else if x := inDoubt[d.ProducerID]; inspect.HasPartition(x.Topics, p) {
			b.TransactionalID, b.IsInDoubt = x.TransactionalID, true
		}
		first[p] = b
	}
	return first, brokerErr
}

// ownTxns returns the open transactions of some producers, by producer id. It leaves out those that kcoord
// does not coordinate.
func (f blockerFinder) ownTxns(ctx context.Context, producers []int64) (map[int64]txn.Explanation, error) {
	known := map[int64]txn.Explanation{}
	if len(producers) == 0 {
		return known, nil
	}
	listed, err := inspect.ListTxns(ctx, f.inspector.Coordinator, txn.List{ProducerIDs: producers, LongerThan: -1})
	if err != nil {
		return nil, err
	}
	for _, l := range listed {
		x, err := inspect.AskTxn[txn.Explanation](ctx, f.inspector.Coordinator, txn.Explain{TransactionalID: l.TransactionalID})
		if err != nil {
			return nil, err
		}
		if inspect.IsOpen(x.Status) {
			known[int64(x.Producer.ID)] = x
		}
	}
	return known, nil
}

// nameAtBroker fills in the transactional id and the start time of each blocking transaction that the broker coordinates.
func (f blockerFinder) nameAtBroker(ctx context.Context, all []*Blocking) error {
	unnamed := map[int64][]*Blocking{}
	for _, b := range all {
		if b.TransactionalID == "" && !b.IsInDoubt {
			unnamed[b.ProducerID] = append(unnamed[b.ProducerID], b)
		}
	}
	if len(unnamed) == 0 {
		return nil
	}
	listed, err := f.inspector.TxnsAtBroker(ctx, txn.List{ProducerIDs: slices.Collect(maps.Keys(unnamed)), LongerThan: -1}, nil)
	ids := inspect.OpenIDs(listed)
	if len(ids) == 0 {
		return err
	}
	described, _ := f.brokers.DescribeTxns(ctx, ids...) // after an error, only the start times are missing
	for _, l := range listed {
		for _, b := range unnamed[l.ProducerID] {
			if inspect.IsOpen(l.TransactionState) {
				b.TransactionalID, b.IsAtBroker = l.TransactionalID, true
			}
			if d := described[l.TransactionalID]; inspect.IsOpen(d.State) && d.ProducerID == l.ProducerID && d.StartTimestamp > 0 {
				b.Started = time.UnixMilli(d.StartTimestamp)
			}
		}
	}
	return err
}
