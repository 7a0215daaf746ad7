package txn

import (
	"time"

	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/storage"
)

// With Config.History, the machine writes an event to the history together with the change that causes it. Only routine events
// (see isRoutine) may be delayed, because a client can cause them in a tight loop. Each transactional id has a rate limit (its
// budget) for writing them, and a repeated event is written at growing intervals. Each record contains the number of repetitions
// so far, so a crash loses only the latest ones.
//
// A shard also copies its events about fenced producers and refused requests into the history of the empty transactional id,
// which no producer can use. So listing all such events takes one read for each shard.

const (
	// An id may write burstOfWrites routine events at once, and then one for each writeInterval.
	burstOfWrites = 16
	writeInterval = time.Minute
	// maxCountDelay is the longest interval between two history records of an event that keeps repeating.
	maxCountDelay = time.Hour
	// saveInterval is how often a shard tries again to write the history events that it has delayed to limit their rate.
	saveInterval = 5 * time.Second
)

// Opened is part of machine.Historian.
func (m *Machine) Opened(end storage.Offset) {
	m.journal.Begin(int64(end))
	m.serial = uint64(end) << 20 // so that events of the same millisecond differ across a restart
}

// save writes an event into the history, now or later.
func (m *Machine) save(e *entry, ev *Event) {
	if !m.cfg.History {
		return
	}
	isDue := ev.savedCount == 0 || m.now.Sub(ev.savedAt).Abs() >= min(ev.savedAt.Sub(ev.first), maxCountDelay)
	switch {
	case !ev.isRoutine():
		e.budgetFull = 0 // refill the budget, so that the fenced producer's first refusals are written at once
	case isDue && m.hasBudget(e):
		e.budgetFull = max(e.budgetFull, m.now.UnixMilli()) + writeInterval.Milliseconds()
	default:
		if m.saveAt.IsZero() {
			m.saveAt = m.now.Add(saveInterval)
		}
		return
	}
	ev.savedCount, ev.savedAt = ev.Count, m.now
	m.writeEvent(e.id, ev)
	if ev.IsFence() {
		m.writeEvent("", ev)
	}
}

// hasBudget reports whether the id's rate limit allows it to write a routine event (see isRoutine) to the history now.
func (m *Machine) hasBudget(e *entry) bool {
	untilFull := time.Duration(e.budgetFull-m.now.UnixMilli()) * time.Millisecond
	if untilFull > burstOfWrites*writeInterval { // the clock was set back
		e.budgetFull = 0
		return true
	}
	return untilFull <= (burstOfWrites-1)*writeInterval
}

// saveDelayed tries again to write the delayed events to the history.
func (m *Machine) saveDelayed() {
	m.saveAt = time.Time{}
	for el := m.events.Front(); el != nil; el = el.Next() {
		if ev := el.Value.(*Event); ev.savedCount < ev.Count {
			m.save(m.dir.Find(ev.TransactionalID), ev)
		}
	}
}

// noteRemoval writes the event for the deletion of an id to the history. The event is not kept in memory, because the events of
// many expired ids would push out those of live ids.
func (m *Machine) noteRemoval(e *entry, why Rule, before, after Producer) {
	m.save(e, m.newEvent(e, Event{Rule: why, Before: before, After: after}))
}

func (m *Machine) writeEvent(id string, ev *Event) {
	rec, written := m.journal.Add(entity.Name{Kind: entity.Txn, ID: id}, ev.stored(m.now, id == ""))
	m.out.Record(state.Exactly(rec.Key, rec.Value))
	m.out.Effect(written)
}

// stored converts the event to a history.Event that is written at the time now. If withID is true, the result includes the
// transactional id. That is needed for the copy in the shard's common history, which is stored under the empty id.
func (ev *Event) stored(now time.Time, withID bool) history.Event {
	kind := history.ProducerEvent
	if ev.Rule == RuleInit || ev.Rule == RuleRotated {
		kind = history.ProducerStarted
	}
	t := &history.Txn{
		Rule: uint8(ev.Rule), Serial: ev.serial, SinceFirst: now.Sub(ev.first), SinceLast: now.Sub(ev.At),
		Before: history.Producer{ID: int64(ev.Before.ID), Epoch: int16(ev.Before.Epoch)},
		After:  history.Producer{ID: int64(ev.After.ID), Epoch: int16(ev.After.Epoch)},
		Other:  history.Actor{Principal: ev.Other.Principal, ClientID: ev.Other.ID, Host: ev.Other.Host},
		Conn:   ev.By.Conn, Group: ev.Member.Group, Code: ev.Member.Code, Partitions: ev.partitions,
	}
	if withID {
		t.ID = ev.TransactionalID
	}
	by := history.Actor{
		Principal: ev.By.Principal, User: ev.User, ClientID: ev.By.ID, Host: ev.By.Host, MemberID: ev.Member.ID, Generation: ev.Member.Generation,
	}
	return history.Event{At: now, Kind: kind, By: by, Detail: ev.Request, Count: ev.Count, Txn: t}
}
