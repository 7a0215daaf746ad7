package txn

import (
	"cmp"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/topicregex"
)

// stateUnknown is the state of quarantined ids in List. Kafka's clients use this name for states that they do not know.
const stateUnknown = "Unknown"

// Pattern compiles a pattern of ListTransactions, which must match the whole id (RE2/J). It returns nil for an empty
// pattern, which matches all ids. The code is INVALID_REGULAR_EXPRESSION or none.
func Pattern(s *string) (re *regexp.Regexp, code int16) {
	if s == nil || *s == "" {
		return nil, none
	}
	compiled, err := topicregex.Compile(*s)
	if err != nil {
		return nil, invalidRegularExpression
	}
	return compiled.Regexp(), none
}

// list lists the shard's transactional ids that match r, whether or not they are in memory. The response also lists the names in
// r.States that are not valid states. If r.States contains only such names, no id matches.
func (m *Machine) list(r List) Response {
	resp := kmsg.NewPtrListTransactionsResponse()
	// Use sets, because filters may be very long.
	states, unknown, producers := map[state.Status]bool{}, map[string]bool{}, make(map[int64]bool, len(r.ProducerIDs))
	for _, name := range r.States {
		if s, is := state.StatusOf(name); is {
			states[s] = true
		} else if !unknown[name] {
			unknown[name] = true
			resp.UnknownStateFilters = append(resp.UnknownStateFilters, name)
		}
	}
	for _, id := range r.ProducerIDs {
		producers[id] = true
	}
	for e := range m.dir.Unsorted() {
		status, _ := m.shownStatus(e)
		switch {
		case !e.Stored,
			len(r.States) > 0 && (e.quarantined || !states[status]),
			len(r.ProducerIDs) > 0 && !producers[int64(e.producer.ID)],
			r.OnlyVersion2 && e.protocol() != protocolV2,
			r.OnlyUnknownVersion && e.protocol() != protocolUnknown,
			r.LongerThan >= 0 && !e.began(m, r),
			r.Pattern != nil && !r.Pattern.MatchString(e.id):
			continue
		}
		l := kmsg.NewListTransactionsResponseTransactionState()
		l.TransactionalID, l.ProducerID, l.TransactionState = e.id, int64(e.producer.ID), status.String()
		if e.quarantined {
			l.TransactionState = stateUnknown
		}
		resp.TransactionStates = append(resp.TransactionStates, l)
	}
	slices.SortFunc(resp.TransactionStates, func(a, b kmsg.ListTransactionsResponseTransactionState) int {
		return cmp.Compare(a.TransactionalID, b.TransactionalID)
	})
	return resp
}

// began reports whether the transaction began more than r.LongerThan ago. For an id without a transaction, it uses the start
// timestamp -1, as Kafka does.
func (e *entry) began(m *Machine, r List) bool {
	started := e.started
	if started.IsZero() {
		started = time.UnixMilli(-1)
	}
	return m.now.Sub(started) > r.LongerThan
}

// ListOpen describes the shard's transactions that are ongoing or wait for markers. It loads no idle id. The response is
// an OpenTxns.
type ListOpen struct{ Limit int }

// Entity is part of Request.
func (ListOpen) Entity() (string, bool) { return "", false }

// OpenTxns is the response to ListOpen.
type OpenTxns struct {
	Oldest []Explanation // without events, sorted by ByAge
	Total  int
}

// ByAge sorts the oldest transaction first.
func ByAge(a, b Explanation) int {
	return cmp.Or(a.Started.Compare(b.Started), cmp.Compare(a.TransactionalID, b.TransactionalID))
}

func (m *Machine) listOpen(r ListOpen) OpenTxns {
	var open []Explanation
	for e := range m.dir.Unsorted() {
		if e.status.Open() && e.InMemory {
			open = append(open, m.facts(e))
		}
	}
	slices.SortFunc(open, ByAge)
	return OpenTxns{Oldest: open[:min(len(open), r.Limit)], Total: len(open)}
}

// Census counts transactional ids by the state of their latest transaction.
type Census map[string]int

// Census adds the transactional ids of the shard to c. It visits all of them, so call it rarely.
func (m *Machine) Census(c Census) {
	for e := range m.dir.Unsorted() {
		switch {
		case e.quarantined:
			c[stateUnknown]++
		case e.Stored:
			c[e.status.String()]++
		}
	}
}
