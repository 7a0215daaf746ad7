package txn

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/coordinator/shard/shardtest"
	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/storage"
)

// The variable kafka contains the default settings of Kafka 4.4.0. Only AbortInterval is shorter, as in the conform
// tests.
var kafka = Config{
	MaxTimeout: 15 * time.Minute, AbortInterval: 200 * time.Millisecond,
	Expiration: 7 * 24 * time.Hour, RemoveInterval: time.Hour, TransactionVersion: 2, HasBrokers: true,
}

// harness drives a machine for transactional ids. It gives out producer ids, and remembers what clients and the sender
// of markers know.
type harness struct {
	shardtest.Driver[*Machine, Request, state.Record, Response, Effect]
	cfg       Config
	fresh     ProducerID                 // the latest producer id that was given out
	producers map[string]Producer        // the id and epoch that the client has received, by transactional id
	markers   map[string]SendMarkers     // the latest effect of each transactional id
	looks     map[string]Look            // the latest of each transactional id
	replies   map[machine.Token]Response // replies that the test has not received yet
}

func newHarness(fail func(string, ...any)) *harness {
	h := &harness{cfg: kafka, fresh: 999, producers: map[string]Producer{}, markers: map[string]SendMarkers{}, looks: map[string]Look{}, replies: map[machine.Token]Response{}}
	h.Now, h.IdleLimit, h.Fail = shardtest.Start, 1<<20, fail
	h.Load, h.Show, h.Replied, h.Effect = h.load, record, h.replied, h.effect
	return h
}

// open starts a machine on the log, for the first time or after a crash.
func (h *harness) open() {
	h.Machine = New(h.cfg)
	h.Machine.Opened(storage.Offset(len(h.Log)))
	clear(h.markers)
	var load []string
	for _, id := range h.stored() {
		if h.Machine.Known(id, []state.Record{h.Log[h.latest(id)]}, false) {
			load = append(load, id)
		}
	}
	for _, id := range load {
		h.Need(id)
	}
}

// stored returns the ids whose latest record is not a tombstone.
func (h *harness) stored() []string {
	var ids []string
	for _, r := range h.Log {
		if r.Kind != state.KindOther && !slices.Contains(ids, r.ID) && h.latest(r.ID) >= 0 {
			ids = append(ids, r.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

// latest returns the index of an id's latest record, or -1 if it is a tombstone or there is none.
func (h *harness) latest(id string) int {
	for i := len(h.Log) - 1; i >= 0; i-- {
		if h.Log[i].ID == id {
			if h.Log[i].Tombstone {
				return -1
			}
			return i
		}
	}
	return -1
}

func (h *harness) load(id string) {
	for i := range h.Log {
		if of, _, isPrivate := ownership.ParseKey(h.Log[i].Key); isPrivate && of == id {
			h.Machine.Apply(storage.Offset(i), &h.Log[i])
		}
	}
	if i := h.latest(id); i >= 0 {
		h.Machine.Apply(storage.Offset(i), &h.Log[i])
	}
}

// history returns the events of an id in the log.
func (h *harness) history(id string) []history.Event {
	var events []history.Event
	for _, r := range h.Log {
		if key, ok := history.ParseKey(r.Key); ok && key.ID == id {
			e, _ := history.DecodeEvent(r.Value)
			events = append(events, e)
		}
	}
	return events
}

// do sends a request, and sends it again with a fresh producer id if it needs one.
func (h *harness) do(req Request) Response {
	resp := h.once(req)
	if _, needs := resp.(NeedProducerID); !needs {
		return resp
	}
	h.Printf("a producer id is needed\n")
	h.fresh++
	fresh := h.fresh
	switch r := req.(type) {
	case Init:
		r.Fresh = &fresh
		req = r
	case End:
		r.Fresh = &fresh
		req = r
	case ForceEnd:
		r.Fresh = &fresh
		req = r
	}
	return h.once(req)
}

func (h *harness) once(req Request) Response {
	if id, one := h.Machine.Touches(req); one {
		h.Need(id)
	}
	h.Token++
	tok := h.Token
	h.Step(func() {
		h.Machine.Handle(h.Now, machine.Input[Request]{Token: tok, Req: req}, &h.Out)
		if len(h.Out.Replies) != 1 || h.Out.Replies[0].Token != tok {
			h.Fail("%T needs exactly one reply: %v", req, h.Out.Replies)
		}
		if _, needs := h.Out.Replies[0].Resp.(NeedProducerID); needs && len(h.Out.Records)+len(h.Out.Effects) > 0 {
			h.Fail("%T needs a producer id, but changes something without it", req)
		}
	})
	h.Evict()
	resp := h.replies[tok]
	delete(h.replies, tok)
	return resp
}

func (h *harness) replied(replies []machine.Reply[Response]) {
	for _, r := range replies {
		h.replies[r.Token] = r.Resp
	}
}

func (h *harness) effect(e Effect) {
	switch e := e.(type) {
	case SendMarkers:
		h.Printf("  effect %s: markers %s v%d of %v at %v%s\n", e.TransactionalID, map[bool]string{true: "commit", false: "abort"}[e.Commit],
			e.TransactionVersion, e.Attempt.Producer, shardtest.Elapsed(e.Attempt.Decided), topics(e.Topics))
		h.markers[e.TransactionalID] = e
	case Look:
		h.Printf("  effect %s: look for %s awaited=%t\n", e.TransactionalID, doubt(e.Doubt), e.IsAwaited)
		h.looks[e.TransactionalID] = e
	case Check:
		h.once(e)
	case WantsProducerID:
		h.Printf("  effect %s: a producer id is wanted to abort %v\n", e.Abort.TransactionalID, *e.Abort.Only)
		h.fresh++
		fresh := h.fresh
		e.Abort.Fresh = &fresh
		h.Printf("  it gets %d: %s\n", fresh, answer(h.once(e.Abort)))
	}
}

func topics(ts Topics) (s string) {
	for _, t := range ts {
		s += fmt.Sprintf(" %s%v", t.Name, t.Partitions)
	}
	return s
}

func doubt(d Doubt) string {
	s := fmt.Sprintf("%v in%s", d.Producer, cmp.Or(topics(d.Topics), " no partition"))
	if d.IsOfBroker {
		s += " of-broker"
	}
	if d.IsEpochOver {
		s += " epoch-over"
	}
	return s
}

// record prints a record.
func record(r state.Record) string {
	switch t := r.Txn; {
	case history.IsKey(r.Key):
		key, _ := history.ParseKey(r.Key)
		e, _ := history.DecodeEvent(r.Value)
		return fmt.Sprintf("history of %q: %v count=%d", key.ID, Rule(e.Txn.Rule), e.Count)
	case r.Kind == state.KindOther:
		id, label, _ := ownership.ParseKey(r.Key)
		s := fmt.Sprintf("record %s: %s deleted=%t", id, label, r.Tombstone)
		for _, d := range cmp.Or(decodeProducerChange(r.Value), &producerChange{}).Doubts {
			s += fmt.Sprintf("; doubt about %s until %s", doubt(d), shardtest.Elapsed(d.Until))
		}
		return s
	case r.Tombstone:
		return fmt.Sprintf("record %s: tombstone", r.ID)
	case t == nil:
		return fmt.Sprintf("record %s: unreadable: %v", r.ID, r.Problem)
	default:
		s := fmt.Sprintf("record %s: %v %v v%d", r.ID, t.Status, t.Producer, t.Version)
		if t.Previous != t.Producer.ID {
			s += fmt.Sprintf(" previous=%d", t.Previous)
		}
		if t.Next != state.NoProducerID {
			s += fmt.Sprintf(" next=%d", t.Next)
		}
		return s + fmt.Sprintf(" timeout=%v started=%s updated=%s%s", t.Timeout, shardtest.Elapsed(t.Started), shardtest.Elapsed(t.Updated), topics(t.Topics))
	}
}

// answer prints a response.
func answer(r Response) string {
	switch r := r.(type) {
	case *kmsg.InitProducerIDResponse:
		return granted(r.ErrorCode, r.ProducerID, r.ProducerEpoch)
	case *kmsg.EndTxnResponse:
		return granted(r.ErrorCode, r.ProducerID, r.ProducerEpoch)
	case *kmsg.AddOffsetsToTxnResponse:
		return shardtest.CodeName(r.ErrorCode)
	case Result:
		return shardtest.CodeName(r.Code)
	case *kmsg.AddPartitionsToTxnResponseTransaction:
		var s []string
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				s = append(s, fmt.Sprintf("%s-%d %s", t.Topic, p.Partition, shardtest.CodeName(p.ErrorCode)))
			}
		}
		return strings.Join(s, ", ")
	case *kmsg.DescribeTransactionsResponseTransactionState:
		s := fmt.Sprintf("%s %s %d/%d timeout=%dms start=%d", shardtest.CodeName(r.ErrorCode), r.State, r.ProducerID, r.ProducerEpoch, r.TimeoutMillis, r.StartTimestamp)
		for _, t := range r.Topics {
			s += fmt.Sprintf(" %s%v", t.Topic, t.Partitions)
		}
		return s
	case *kmsg.ListTransactionsResponse:
		s := ""
		for _, t := range r.TransactionStates {
			s += fmt.Sprintf("(%s %s %d)", t.TransactionalID, t.TransactionState, t.ProducerID)
		}
		if len(r.UnknownStateFilters) > 0 {
			s += fmt.Sprintf(" unknown: %v", r.UnknownStateFilters)
		}
		return s
	case Passage:
		if r.ReplacesCode {
			return "forward, and answer " + shardtest.CodeName(r.AbortCode(invalidTxnState))
		}
		if !r.IsAnswered {
			return fmt.Sprintf("forward awaits-use=%t", r.AwaitsUse)
		}
		return granted(r.Code, int64(r.Next.ID), int16(r.Next.Epoch))
	case Stale:
		return fmt.Sprintf("stale: connection %d is newer", r.Client.Conn)
	case Explanation:
		return explanation(r)
	case WriteVerdict:
		return fmt.Sprintf("%s counted=%t missing:%s", shardtest.CodeName(r.Code), r.Counted, topics(r.Missing))
	case []Quarantine:
		s := ""
		for _, q := range r {
			s += fmt.Sprintf("(%s %x=%x: %v)", q.TransactionalID, q.Key, q.Value, q.Err)
		}
		return s
	}
	return fmt.Sprintf("%v", r)
}

func granted(c int16, id int64, epoch int16) string {
	if c != 0 || id < 0 {
		return shardtest.CodeName(c)
	}
	return fmt.Sprintf("NONE %d/%d", id, epoch)
}

func explanation(x Explanation) string {
	s := fmt.Sprintf("exists=%t", x.Exists)
	if x.Exists {
		deadline := ""
		if !x.Deadline.IsZero() {
			deadline = " deadline=" + shardtest.Elapsed(x.Deadline)
		}
		s += fmt.Sprintf(" %s %v started=%s%s owner=%s %s conn=%d heard=%s%s", x.Status, x.Producer, shardtest.Elapsed(x.Started), deadline, x.Owner.ID, x.Owner.Host, x.Owner.Conn, shardtest.Elapsed(x.LastSeen), topics(x.Topics))
	}
	for _, e := range x.Events {
		s += fmt.Sprintf("\n    %s %v: %v", shardtest.Elapsed(e.At), e.Rule, e)
	}
	return s
}
