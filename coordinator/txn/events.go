package txn

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/coordinator/txn/state"
)

const (
	// eventsOfID limits the events that are kept for an id.
	eventsOfID = 64
	// defaultEvents limits the events that are kept for a shard.
	defaultEvents = 4096
)

// Rule is the reason of an Event.
type Rule uint8

const (
	// RuleInit: an InitProducerId started a new epoch and fenced the previous one.
	RuleInit Rule = iota
	// RuleInitAborts: an InitProducerId aborted an open transaction.
	RuleInitAborts
	// RuleTimeout: the transaction exceeded its timeout.
	RuleTimeout
	// RuleAdmin: an operator aborted the transaction.
	RuleAdmin
	// RuleRotated: the producer id was replaced after its last epoch.
	RuleRotated
	// RuleRefused: a request did not come from the current producer.
	RuleRefused
	// RuleStale: a request came on an old connection, after the producer had used a newer one.
	RuleStale
	// RuleEpochOver: the producer's own abort ended its epoch, because records may still arrive.
	RuleEpochOver
	// RuleRetired: the producer id was retired, because the log lacks some of its transactions.
	RuleRetired
	// RuleGone: partitions were deleted before they got their marker.
	RuleGone
	// RuleOffsetsRefused: a group refused the offsets of a stale member.
	RuleOffsetsRefused
	// RuleCommitEndsEpoch: a commit ended the producer's epoch, because offsets may still arrive at the broker.
	RuleCommitEndsEpoch
	// RuleTaken: a move took the id from the broker.
	RuleTaken
)

var ruleNames = [...]string{
	"init", "init-aborts", "timeout", "admin", "rotated", "refused", "stale", "epoch-over", "retired", "gone", "offsets-refused", "commit-ends-epoch", "taken",
}

func (r Rule) String() string { return ruleNames[r] }

// Event is an event in the history of a transactional id. Events are kept only in memory.
type Event struct {
	At      time.Time
	Rule    Rule
	By      Client // the sender of the request; for RuleTimeout: the owner of the transaction
	Request string // for refusals: the name of the refused request
	// Before is the producer before the event, or the refused one. After is the producer after the event.
	Before, After Producer
	Topics        Topics        // for RuleGone; for RuleRetired: the partitions in doubt
	Member        RefusedMember // for RuleOffsetsRefused
	// Count is the number of equal refusals in a row. The field At then has the time of the latest one.
	Count int

	id string
}

// Explanation contains all known facts about an id.
type Explanation struct {
	TransactionalID string
	Exists          bool
	Quarantined     bool
	Frozen          bool // the transaction is from a restored log, and waits for Retire
	Status          string
	Producer        Producer
	// Latest is the highest epoch of the producer id that partitions may have seen.
	Latest         Epoch
	Previous, Next ProducerID
	Timeout        time.Duration
	Started        time.Time // zero: no transaction since the id was initialised
	Deadline       time.Time // when an ongoing transaction is aborted; zero: never
	Updated        time.Time
	Version        int16 // the version of the transaction: 0 stands for 1
	Topics         Topics
	// Owner is the client that sent the producer's latest control request, and LastSeen is the time of that request.
	// After a restart, both are unknown until the next control request.
	Owner    Client
	LastSeen time.Time
	// Events are the latest events since the start, in order.
	Events []Event
}

// short returns the client with at most 255 bytes of its id, which saves memory. The protocol allows 32 KB.
func (c Client) short() Client {
	c.ID = shortened(c.ID)
	return c
}

func shortened(name string) string {
	const most = 255
	if len(name) > most {
		return strings.Clone(strings.ToValidUTF8(name[:most], ""))
	}
	return name
}

// note stores an event. Equal refusals in a row count as one event.
func (m *Machine) note(e *entry, ev Event) {
	ev.At, ev.id, ev.Count, ev.By = m.now, e.id, 1, ev.By.short()
	if n := len(e.events); n > 0 {
		last := e.events[n-1].Value.(*Event)
		if last.Request != "" && last.Rule == ev.Rule && last.Request == ev.Request && last.By == ev.By && last.Before == ev.Before && last.After == ev.After &&
			last.Member == ev.Member {
			last.At = m.now
			last.Count++
			return
		}
	}
	e.events = append(e.events, m.events.PushBack(&ev))
	if len(e.events) > eventsOfID {
		m.removeOldestEvent(e)
	}
	for m.events.Len() > m.cfg.Events {
		m.removeOldestEvent(m.dir.Find(m.events.Front().Value.(*Event).id))
	}
}

// removeOldestEvent removes the oldest event of an id.
func (m *Machine) removeOldestEvent(e *entry) {
	m.events.Remove(e.events[0])
	e.events = slices.Delete(e.events, 0, 1)
}

func (m *Machine) removeEvents(e *entry) {
	for _, el := range e.events {
		m.events.Remove(el)
	}
	e.events = nil
}

// noteRefused stores an event for a request that was refused because it did not come from the current producer.
func (m *Machine) noteRefused(e *entry, t *state.Txn, request string, by Client, p Producer) {
	m.counts.Refused++
	m.note(e, Event{Rule: RuleRefused, By: by, Request: request, Before: p, After: t.Producer})
}

func (m *Machine) explain(e *entry) Response {
	x := Explanation{TransactionalID: e.id, Exists: e.Stored, Quarantined: e.quarantined, Frozen: m.isFrozen(e), Owner: e.owner, LastSeen: e.lastSeen}
	if t := m.hard.Txn(e.id); t != nil {
		x.Status, x.Producer, x.Previous, x.Next = t.Status.String(), t.Producer, t.Previous, t.Next
		x.Timeout, x.Started, x.Updated = t.Timeout, t.Started, t.Updated
		x.Version, x.Topics, x.Latest = t.Version, t.Topics, e.attempt(t).Producer.Epoch
		if t.Status == state.Ongoing && !t.Unbounded() {
			x.Deadline = m.deadline(e, t)
		}
	}
	for _, el := range e.events {
		x.Events = append(x.Events, *el.Value.(*Event))
	}
	return x
}

// String describes the event in one line, without its time.
func (ev Event) String() string {
	by := ev.By.words()
	switch ev.Rule {
	case RuleInit:
		if ev.Before == state.NoProducer {
			return fmt.Sprintf("%s initialised the new id: %v", by, ev.After)
		}
		return fmt.Sprintf("%s initialised the id: %v, fencing %v", by, ev.After, ev.Before)
	case RuleInitAborts:
		return fmt.Sprintf("%s initialised the id: the open transaction of %v was aborted under %v", by, ev.Before, ev.After)
	case RuleTimeout:
		return fmt.Sprintf("the transaction of %v, of %s, took too long and was aborted under %v", ev.Before, by, ev.After)
	case RuleAdmin:
		return fmt.Sprintf("%s aborted the transaction of %v under %v", by, ev.Before, ev.After)
	case RuleRotated:
		return fmt.Sprintf("%s used up the epochs of %v and got %v", by, ev.Before, ev.After)
	case RuleRefused:
		return fmt.Sprintf("%s of %s as %v was refused%s: the producer is %v", ev.Request, by, ev.Before, ev.times(), ev.After)
	case RuleStale:
		return fmt.Sprintf("%s of %s as %v was refused%s: it came on connection %d, but a newer one was used before",
			ev.Request, by, ev.Before, ev.times(), ev.By.Conn)
	case RuleOffsetsRefused:
		return fmt.Sprintf("group %q refused the offsets of %s%s: %s", ev.Member.Group, by, ev.times(), ev.Member.words())
	case RuleEpochOver:
		return fmt.Sprintf("%s aborted the transaction of %v while records might still arrive: it must continue in its next epoch", by, ev.Before)
	case RuleCommitEndsEpoch:
		return fmt.Sprintf("%s committed the transaction of %v while offsets might still arrive at the broker: it must continue in its next epoch", by, ev.Before)
	case RuleTaken:
		return fmt.Sprintf("the id was taken from the broker: its producer %v continues as %v", ev.Before, ev.After)
	case RuleRetired:
		if len(ev.Topics) > 0 {
			return fmt.Sprintf("producer id %d was retired, and its transaction is in doubt: run `kcoord txns find-hanging`", ev.Before.ID)
		}
		return fmt.Sprintf("producer id %d was retired, because the log lacks some of its transactions: it was restored from a backup, or records were written late", ev.Before.ID)
	}
	return fmt.Sprintf("%d partitions were deleted before they got the markers of %v", ev.Topics.Len(), ev.Before)
}

// words describes a client. After a restart it may be unknown.
func (c Client) words() string {
	if c.ID == "" && c.Host == "" {
		return "a client that is unknown since the restart"
	}
	return fmt.Sprintf("client %q at %s", c.ID, c.Host)
}

func (ev Event) times() string {
	if ev.Count == 1 {
		return ""
	}
	return fmt.Sprintf(" %d times", ev.Count)
}
