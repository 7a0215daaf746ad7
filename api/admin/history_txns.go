package admin

import (
	"context"
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/model/history"
)

const (
	// maxTxnRecords limits the history records that are read for one transactional id. Even a producer that is refused for a
	// whole month causes fewer records.
	maxTxnRecords = 4096
	// maxTxnEvents limits the events that txnHistory.Of returns.
	maxTxnEvents = 256
	// maxFencesOfID limits the events of one transactional id in the result of Fences, so that one id cannot fill that list.
	maxFencesOfID = 10
	// maxRebalance is the default rebalance timeout of Kafka's clients.
	maxRebalance = 5 * time.Minute
)

// txnHistory reads the events of transactional ids from a node's stored history. If there is no node or no stored history, its
// methods use only the events in memory that the caller passes.
type txnHistory struct{ Node *coordinator.Node }

// IsOff reports whether there is no history.
func (r txnHistory) IsOff() bool { return r.Node == nil || !r.Node.HasHistory() }

// Of returns the latest events of an id, the oldest first.
func (r txnHistory) Of(ctx context.Context, id string, inMemory []txn.Event) ([]*adminpb.TransactionEvent, error) {
	if _, isValid := (txn.Explain{TransactionalID: id}).Entity(); !isValid || r.IsOff() {
		return txnEvents(inMemory), nil
	}
	stored, err := r.Node.TxnHistory(ctx, id, history.Query{Last: maxTxnRecords})
	if err != nil {
		return nil, err
	}
	events := txn.MergeEvents(id, stored, inMemory)
	events = events[max(len(events)-maxTxnEvents, 0):]
	for i := range events {
		if err := r.findOther(ctx, &events[i]); err != nil {
			return nil, err
		}
	}
	all := txnEvents(events)
	return all, r.addDepartures(ctx, events, all)
}

// addDepartures looks up each refused group member in the history of its group, and adds the result to the event of the refusal.
func (r txnHistory) addDepartures(ctx context.Context, events []txn.Event, converted []*adminpb.TransactionEvent) error {
	ofGroup := map[string][]history.Event{}
	for i, ev := range slices.Backward(events) {
		if ev.Member.ID == "" {
			continue
		}
		past, isRead := ofGroup[ev.Member.Group]
		if !isRead {
			// Read beyond the time of the refused commit, because the rebalance that removed the member may have ended only
			// later.
			q := history.Query{Kinds: []history.Kind{history.Rebalanced, history.CommitRefused}, Until: ev.At.Add(maxRebalance), Last: maxTxnRecords}
			var err error
			if past, err = r.Node.GroupHistory(ctx, ev.Member.Group, q); err != nil {
				return err
			}
			ofGroup[ev.Member.Group] = past
		}
		d := history.FindDeparture(past, ev.Member.ID, ev.At)
		converted[i].Successor = eventActor(d.Successor)
		if d.Because != "" {
			converted[i].Removal = new(validText(d.Because))
		}
	}
	return nil
}

// Fences returns the latest fences and refusals of all ids, the latest first.
func (r txnHistory) Fences(ctx context.Context, limit int, withoutRestarts bool, inMemory []txn.Event) ([]*adminpb.TransactionEvent, error) {
	q := history.Query{Last: limit + 100} // 100 extra: some records are dropped below, and a repeated event takes several records
	if withoutRestarts {
		q.Kinds = []history.Kind{history.ProducerEvent}
		inMemory = slices.DeleteFunc(inMemory, func(ev txn.Event) bool { return ev.Rule == txn.RuleInit || ev.Rule == txn.RuleRotated })
	}
	var stored []history.Event
	if !r.IsOff() {
		var err error
		if stored, err = r.Node.TxnShardHistories(ctx, q); err != nil {
			return nil, err
		}
	}
	var fences []txn.Event
	ofID := map[string]int{}
	for _, ev := range slices.Backward(txn.MergeEvents("", stored, inMemory)) {
		if len(fences) == limit {
			break
		}
		if ofID[ev.TransactionalID]++; ofID[ev.TransactionalID] > maxFencesOfID {
			continue
		}
		if err := r.findOther(ctx, &ev); err != nil {
			return nil, err
		}
		fences = append(fences, ev)
	}
	return txnEvents(fences), nil
}

// findOther looks in the history for the second client that an event involves, such as the producer that was fenced. The event
// does not name this client if the client has sent no request since kcoord started.
func (r txnHistory) findOther(ctx context.Context, ev *txn.Event) error {
	if !ev.LacksOther() || r.IsOff() {
		return nil
	}
	// Read several ProducerStarted events, because the latest one need not be the other client's. It may be ev itself, or a later
	// event of the same millisecond.
	q := history.Query{Kinds: []history.Kind{history.ProducerStarted}, Until: ev.At, Last: 16}
	starts, err := r.Node.TxnHistory(ctx, ev.TransactionalID, q)
	ev.FindOther(txn.MergeEvents(ev.TransactionalID, starts, nil))
	return err
}

func txnEvents(events []txn.Event) []*adminpb.TransactionEvent {
	var all []*adminpb.TransactionEvent
	for _, ev := range events {
		all = append(all, &adminpb.TransactionEvent{
			TransactionalId: ev.TransactionalID, AtMs: ev.At.UnixMilli(), Rule: ev.Rule.String(), Request: ev.Request,
			ClientId: ev.By.ID, ClientHost: ev.By.Host, Principal: ev.By.Principal, User: ev.User,
			OtherClientId: ev.Other.ID, OtherClientHost: ev.Other.Host, OtherPrincipal: ev.Other.Principal,
			ProducerIdBefore: int64(ev.Before.ID), ProducerEpochBefore: int32(ev.Before.Epoch),
			ProducerIdAfter: int64(ev.After.ID), ProducerEpochAfter: int32(ev.After.Epoch), Count: int32(ev.Count), Words: ev.String(),
		})
		if ev.Rule == txn.RuleOffsetsRefused {
			last := all[len(all)-1]
			last.Group, last.MemberId = new(validText(ev.Member.Group)), new(validText(ev.Member.ID))
		}
	}
	return all
}
