package txn

import (
	"cmp"
	"slices"

	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/model/history"
)

// eventOf is the reverse of Event.stored. The second result is false for an event that only a later release of kcoord knows.
func eventOf(id string, e history.Event) (Event, bool) {
	t := e.Txn
	if t == nil || int(t.Rule) >= len(ruleNames) {
		return Event{}, false
	}
	return Event{
		TransactionalID: cmp.Or(id, t.ID), At: e.At.Add(-t.SinceLast), Rule: Rule(t.Rule), Request: e.Detail, Count: max(e.Count, 1), User: e.By.User,
		By:     Client{ID: e.By.ClientID, Host: e.By.Host, Principal: e.By.Principal, Conn: t.Conn},
		Other:  Client{ID: t.Other.ClientID, Host: t.Other.Host, Principal: t.Other.Principal},
		Before: Producer{ID: ProducerID(t.Before.ID), Epoch: Epoch(t.Before.Epoch)},
		After:  Producer{ID: ProducerID(t.After.ID), Epoch: Epoch(t.After.Epoch)},
		Member: RefusedMember{Group: t.Group, ID: e.By.MemberID, Generation: e.By.Generation, Code: t.Code},
		first:  e.At.Add(-t.SinceFirst), serial: t.Serial, partitions: t.Partitions,
	}, true
}

// MergeEvents returns the events of an id from its history and from memory, the oldest first. A repeated event occurs
// once, with its latest count.
func MergeEvents(id string, stored []history.Event, inMemory []Event) []Event {
	all := slices.Clone(inMemory)
	for _, e := range stored {
		if ev, ok := eventOf(id, e); ok {
			all = append(all, ev)
		}
	}
	identity := func(a, b Event) int {
		return cmp.Or(a.first.Compare(b.first), cmp.Compare(a.serial, b.serial), cmp.Compare(a.TransactionalID, b.TransactionalID))
	}
	slices.SortStableFunc(all, func(a, b Event) int { return cmp.Or(identity(a, b), b.Count-a.Count) })
	all = slices.CompactFunc(all, func(a, b Event) bool { return identity(a, b) == 0 })
	slices.SortStableFunc(all, func(a, b Event) int { return a.At.Compare(b.At) })
	return all
}

// LacksOther reports whether the event involves a second client, but the field Other is unknown. That happens if the second
// client had sent no request since kcoord started.
func (ev *Event) LacksOther() bool {
	return ev.Other.isUnknown() && ev.otherProducer() != state.NoProducer
}

// FindOther fills in ev.Other, the second client that the event involves. The argument starts lists the transactional id's
// history.ProducerStarted events. FindOther searches them for the event that gave the second client its producer id and epoch. If
// there is none, it takes the event with the same producer id and the closest earlier epoch.
func (ev *Event) FindOther(starts []Event) {
	wanted, closest := ev.otherProducer(), state.NoEpoch
	for _, s := range starts {
		if s.After.ID == wanted.ID && s.After.Epoch <= wanted.Epoch && s.After.Epoch > closest {
			ev.Other, closest = s.By, s.After.Epoch
		}
	}
	if ev.Rule == RuleTimeout {
		ev.By = ev.Other
	}
}

// IsFence reports whether the event has fenced a producer, or has refused a request.
func (ev *Event) IsFence() bool {
	switch ev.Rule {
	case RuleInit: // a fence even if client id and host stay the same, because two instances of an application often share both
		return ev.Before != state.NoProducer
	case RuleRotated:
		return !ev.Other.is(ev.By)
	case RuleInitAborts, RuleTimeout, RuleAdmin, RuleAdminCommit, RuleRetired:
		return true
	default:
		return ev.Request != ""
	}
}

// ListFences lists the shard's latest events in memory for which IsFence is true. The response is a []Event.
type ListFences struct{ Limit int }

// Entity is part of Request.
func (ListFences) Entity() (string, bool) { return "", false }

func (m *Machine) listFences(r ListFences) []Event {
	var fences []Event
	for el := m.events.Back(); el != nil && len(fences) < r.Limit; el = el.Prev() {
		if ev := el.Value.(*Event); ev.IsFence() {
			fences = append(fences, *ev)
		}
	}
	return fences
}
