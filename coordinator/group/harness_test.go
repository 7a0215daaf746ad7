package group

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/coordinator/shard/shardtest"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/storage"
)

// epoch is the time at which tests begin.
var epoch = shardtest.Start

// counting replaces the source of randomness. Member ids that are made with it sort in the order of their creation.
type counting struct{ n uint64 }

func (c *counting) Read(p []byte) (int, error) {
	c.n++
	clear(p)
	binary.BigEndian.PutUint64(p[len(p)-8:], c.n)
	return len(p), nil
}

// harness runs a Machine in tests. It gives requests and member ids readable names.
type harness struct {
	shardtest.Driver[*Machine, Request, state.Record, Response, Effect]
	cfg  Config
	rand counting

	waiting map[machine.Token]string // names of the requests without a reply
	ids     map[string]string        // member id → name
	seen    func(name string, resp Response)

	grace    time.Duration
	isSilent bool // no broker answers
	catalog  *Catalog
	catalogs int64    // the version of the latest catalog
	jobs     []Assign // that have not run yet

	samples []history.Event // of the only group
}

func newHarness(fail func(string, ...any)) *harness {
	h := &harness{
		cfg: Config{
			MinSessionTimeout: 500 * time.Millisecond, MaxSessionTimeout: 30 * time.Minute, MaxSize: 20,
			MetadataMaxChars: 4096, Retention: 7 * 24 * time.Hour, RetentionCheckInterval: 10 * time.Minute,
			Consumer: scriptedConsumers,
		},
		waiting: map[machine.Token]string{}, ids: map[string]string{},
	}
	h.Now, h.IdleLimit, h.Fail = epoch, 1<<20, fail
	h.Load, h.Show, h.Replied, h.Effect = h.load, h.record, h.replied, h.effect
	return h
}

// open starts a Machine with the records in the log, as at the first start or after a crash.
func (h *harness) open() {
	h.Machine = New(h.cfg, Env{
		Rand:             &h.rand,
		Catalog:          func() *Catalog { return h.catalog },
		AreBrokersSilent: func() bool { return h.isSilent },
		TopicID:          func(topic string) [16]byte { return map[string][16]byte{"known": {15: 9}}[topic] },
		SessionGrace:     func() time.Duration { return h.grace },
		ReadSamples:      func([]byte) []history.Event { return h.samples[max(len(h.samples)-3, 0):] },
	})
	h.Machine.Opened(storage.Offset(len(h.Log)))
	clear(h.waiting)
	var load []string
	stored := h.stored()
	for _, g := range slices.Sorted(maps.Keys(stored)) {
		var headers []state.Record
		pending := false
		for _, l := range stored[g] {
			switch {
			case l.rec.Txn.Kind == storage.Pending:
				pending = true
			case l.rec.Kind != state.KindOffset && !isBody(l.rec.Key):
				headers = append(headers, l.rec)
			}
		}
		if h.Machine.Known(g, headers, pending) {
			load = append(load, g)
		}
	}
	for _, g := range load {
		h.Need(g)
	}
}

func isBody(key []byte) bool {
	_, class := state.Index(0, key)
	return class == storage.Body
}

// located is a record with its offset in the log.
type located struct {
	at  storage.Offset
	rec state.Record
}

func recordKey(r state.Record) string {
	switch r.Kind {
	case state.KindOffset:
		return fmt.Sprintf("o/%v/%s/%d", r.LegacyKey, r.Topic, r.Partition)
	case state.KindGroup:
		return "g"
	}
	return "k/" + string(r.Key)
}

// stored returns the records that a log would return for each group: first the latest record of each key, unless it is
// a tombstone, and then the pending records.
func (h *harness) stored() map[string][]located {
	type place struct {
		producer   int64
		group, key string
	}
	latest, pending := map[place]located{}, map[place]located{}
	for i, r := range h.Log {
		l := located{storage.Offset(i), r}
		at := place{group: r.Group, key: recordKey(r)}
		switch {
		case ownership.IsPrivate(r.Key):
		case r.Kind == state.KindMarker:
			for p, l := range pending {
				if p.producer != r.Txn.Producer {
					continue
				}
				delete(pending, p)
				p.producer = 0
				if was, has := latest[p]; r.Txn.Kind == storage.Commit && (!has || was.at < l.at) {
					l.rec.Txn = storage.Txn{}
					latest[p] = l
				}
			}
		case r.Tombstone:
			latest[at] = l
			maps.DeleteFunc(pending, func(p place, _ located) bool { return p.group == at.group && p.key == at.key })
		case r.Txn.Kind == storage.Pending:
			at.producer = r.Txn.Producer
			pending[at] = l
		default:
			latest[at] = l
		}
	}
	out := map[string][]located{}
	for _, from := range []map[place]located{latest, pending} {
		recs := slices.SortedFunc(maps.Values(from), func(a, b located) int { return cmp.Compare(a.at, b.at) })
		for _, l := range recs {
			if !l.rec.Tombstone {
				out[l.rec.Group] = append(out[l.rec.Group], l)
			}
		}
	}
	return out
}

func (h *harness) load(group string) {
	for _, l := range h.stored()[group] {
		l.rec.Offset.Habit = history.Habit{} // a real log does not store it
		h.Machine.Apply(l.at, &l.rec)
	}
	for at, r := range h.Log {
		if id, _, ok := ownership.ParseKey(r.Key); ok && id == group {
			h.Machine.Apply(storage.Offset(at), &r)
		}
	}
	if h.Machine.SamplesPrefix(group) != nil {
		key := history.Key{Stream: history.RecentSamples, Name: entity.Name{Kind: entity.Group, ID: group}}
		h.Machine.Apply(0, new(private(key.Bytes(), []byte{})))
	}
}

// do sends a request. The output shows it under the given name.
func (h *harness) do(name string, req Request) {
	if id, one := h.Machine.Touches(req); one {
		h.Need(id)
	}
	if errors.Is(h.Machine.Admit(h.Now, req), ownership.ErrHeld) { // without a broker, other errors do not count
		h.Printf("%s: held\n", name)
		return
	}
	h.Token++
	tok := h.Token
	h.waiting[tok] = name
	var lent [][]byte
	if c, is := req.(Commit); is {
		lent = lend(c)
	}
	h.Step(func() {
		in := machine.Input[Request]{Token: tok, Req: req}
		h.Machine.Handle(h.Now, in, &h.Out)
		if h.size() > h.Machine.Limit(req) {
			h.Out.Records = nil
			h.Machine.Refuse(h.Now, in, &h.Out)
		}
	})
	h.Evict()
	if _, parked := h.waiting[tok]; parked {
		h.Printf("%s: parked\n", name)
		return
	}
	for _, b := range lent {
		copy(b, bytes.Repeat([]byte("?"), len(b)))
	}
}

// size returns the size of a batch with Kafka's records of the step.
func (h *harness) size() int {
	var codec state.Codec
	var recs []storage.Record
	for i := range h.Out.Records {
		if key, value, _ := codec.Append(nil, nil, &h.Out.Records[i]); !ownership.IsPrivate(key) {
			recs = append(recs, storage.Record{Key: key, Value: value})
		}
	}
	return storage.BatchSize(recs)
}

// lend moves the metadata of a commit into memory that is overwritten after the reply, as in api/kafka.
func lend(c Commit) (lent [][]byte) {
	for i := range c.Topics {
		for j := range c.Topics[i].Partitions {
			if p := &c.Topics[i].Partitions[j]; p.Metadata != nil {
				b := []byte(*p.Metadata)
				s := unsafe.String(unsafe.SliceData(b), len(b))
				p.Metadata, lent = &s, append(lent, b)
			}
		}
	}
	return lent
}

type reply = machine.Reply[Response]

// replied prints the replies of a step.
func (h *harness) replied(replies []reply) {
	for _, r := range replies { // name all members first, since other replies may contain them
		if j, is := r.Resp.(*kmsg.JoinGroupResponse); is && (j.ErrorCode == none || j.ErrorCode == kerr.MemberIDRequired.Code) {
			h.name(j.MemberID, h.waiting[r.Token])
		}
	}
	for _, r := range replies {
		name, waits := h.waiting[r.Token]
		if !waits {
			h.Fail("request %d has no reply pending: %v", r.Token, r.Resp)
		}
		delete(h.waiting, r.Token)
		if _, is := r.Resp.(Checked); is {
			continue
		}
		if h.seen != nil {
			h.seen(name, r.Resp)
		}
		h.Printf("%s: %s\n", name, h.answer(r.Resp))
	}
}

// effect prints a rebalance that has ended, or runs a check.
func (h *harness) effect(eff Effect) {
	if r, is := eff.(Rebalance); is {
		h.Printf("%s\n", h.rebalance(r))
		return
	}
	if job, is := eff.(Assign); is {
		h.Printf("%s: asks for an assignment\n", job.Group)
		h.jobs = append(h.jobs, job)
	}
	if w, is := eff.(membercheck.Warning); is {
		h.Printf("%s: warning, %d left out\n", w.Group, w.Unlogged)
	}
	c, is := eff.(Check)
	if !is { // a Refusal or a history.Written
		return
	}
	h.Need(c.Group)
	h.Token++
	tok := h.Token
	h.waiting[tok] = "check"
	h.Step(func() { h.Machine.Handle(h.Now, machine.Input[Request]{Token: tok, Req: c}, &h.Out) })
}

// name returns the readable name of a member id. The argument wish is the name for an id that has none yet.
func (h *harness) name(id, wish string) string {
	if id == "" {
		return `""`
	}
	if n, ok := h.ids[id]; ok {
		return n
	}
	if wish == "" {
		return id
	}
	for _, n := range h.ids {
		if n == wish {
			return h.name(id, wish+"'")
		}
	}
	h.ids[id] = wish
	return wish
}

// id returns the member id with the given readable name. If no member id has this name, it returns the name itself.
func (h *harness) id(name string) string {
	for id, n := range h.ids {
		if n == name {
			return id
		}
	}
	return name
}
