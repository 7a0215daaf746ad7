package txn

import (
	"cmp"
	"time"

	"github.com/kcoord/kcoord/coordinator/txn/state"
)

// RetireID fences all producers of a transactional id that an operator has declared unused. If kcoord owns the id, it sets the
// producer epoch to the highest value, and leaves the id's expiry time unchanged. A producer that starts later ends the
// retirement.
//
// The response is a Result. Its code is CONCURRENT_TRANSACTIONS if a transaction is open, if the id is moving between kcoord and
// the broker, or if IsAtBroker does not match the id's actual owner.
type RetireID struct {
	Client
	TransactionalID string
	User            string // see ForceEnd
	IsAtBroker      bool
	// AtBroker is the producer id and epoch that the broker issued when the node fenced the id's producers there. It is
	// NoProducer if the broker has no record of the id.
	AtBroker Producer
	// LastUsed is when an id that the broker owns was last used. kcoord stores it, because fencing the id has erased this time at
	// the broker.
	LastUsed time.Time
}

// RetiredTimeout is the transaction timeout that kcoord sets at the broker when it retires a transactional id. No real producer
// could work with it. So if the broker still has this timeout, no producer has used the id since it was retired. That evidence
// remains even if a restore loses kcoord's own record of the retirement.
const RetiredTimeout = time.Millisecond

// ListUses is a request for the time of the last use of each transactional id whose record is readable. It loads no id into
// memory. The response is a Uses.
type ListUses struct{}

// Uses is the response to ListUses.
type Uses map[string]time.Time

// Entity is part of Request.
func (r RetireID) Entity() (string, bool) { return id(r.TransactionalID) }

// Entity is part of Request.
func (ListUses) Entity() (string, bool) { return "", false }

// IsRetired reports whether a transactional id is retired. current is the producer id and epoch that it has at its owner, which
// is kcoord or the broker.
func (n MoveNotes) IsRetired(current Producer) bool { return n.Retired != nil && *n.Retired == current }

// LastUseAtBroker returns when a transactional id that the broker owns was last used, or zero if that is unknown. The arguments
// are what the broker reports: the id's current producer, and when its latest transaction began.
//
// Normally the result is the argument began. But each InitProducerId makes the broker forget that time, and kcoord itself sends
// one when it retires the id or gives it back. If no producer has used the id since then, the result is the time that kcoord has
// stored (LastUsed).
func (n MoveNotes) LastUseAtBroker(current Producer, began time.Time) time.Time {
	if began.IsZero() && (n.IsRetired(current) || n.NeedsKcoord && current == n.Next) {
		return n.LastUsed
	}
	return began
}

func (m *Machine) retireID(e *entry, r RetireID, out *output) Response {
	t := m.hard.Txn(e.id)
	if e.own.Move() != nil || r.IsAtBroker != (t == nil) || t != nil && t.Status.Open() {
		return Result{concurrentTransactions}
	}
	h := cmp.Or(e.producerChange(), &producerChange{Next: state.NoProducer})
	h.Retired, h.LastUsed, h.At = &r.AtBroker, r.LastUsed, m.now
	if t != nil {
		h.RetiredID = t.Producer.ID
	}
	h.IsUsed = h.IsAtBroker // if the broker issued h.Next, mark it as used, so that no earlier producer can get it
	writeProducerChange(e, h, out)
	if t == nil {
		return Result{none}
	}
	n := t.Retired(nil, t.Updated)
	m.write(e, n, out)
	m.note(e, Event{Rule: RuleAdminRetire, By: r.Client, User: shortened(r.User), Before: t.Producer, After: n.Producer})
	m.resetSoftState(e)
	e.initialised = true
	return Result{none}
}

// retired returns the current producer id and epoch of a retired transactional id, whether kcoord or the broker owns the id. It
// returns nil if the id is not retired. h is the id's producerChange record, or nil if it has none.
func (e *entry) retired(h *producerChange) *Producer {
	switch {
	case h == nil || h.Retired == nil:
		return nil
	case !e.Stored:
		return h.Retired
	case e.producer.ID == h.RetiredID && e.protocol() == protocolNone:
		return new(e.producer)
	}
	return nil
}

func (m *Machine) listUses() Uses {
	uses := Uses{}
	for e := range m.dir.Unsorted() {
		if e.Stored && !e.quarantined {
			uses[e.id] = time.UnixMilli(e.updated)
		}
	}
	return uses
}
