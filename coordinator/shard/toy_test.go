package shard_test

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/storage"
)

// toy is a small machine that uses all features. Its entities are boxes of named registers.
type toy struct {
	hard map[string]map[string]cell // box → register → value
	last map[string]storage.Offset
	in   map[string]bool // boxes in memory
	soft map[string][]waiter
	due  []alarm
}

type cell struct {
	value string
	at    storage.Offset
}

// waiter is a parked request that waits for a register to have a value.
type waiter struct {
	token           machine.Token
	register, value string
}

type alarm struct {
	at            time.Time
	box, register string
}

// ask is a request. Its op is put (sets registers, with args such as "a=1,b=2"), get, wait (until a register has a
// value), alarm (writes "rang" later) or echo (causes an effect).
type ask struct {
	op, box, args string
	after         time.Duration
}

type rec struct {
	box, register, value string
	gone                 bool
}

type out = machine.Output[rec, string, string]

func newToy() *toy {
	return &toy{hard: map[string]map[string]cell{}, last: map[string]storage.Offset{}, in: map[string]bool{}, soft: map[string][]waiter{}}
}

func (t *toy) Touches(a ask) (string, bool) { return a.box, true }
func (t *toy) Has(box string) bool          { return t.in[box] }
func (t *toy) Known(box string, headers []rec, pending bool) bool {
	return pending || len(headers) > 0
}
func (t *toy) Loaded(_ time.Time, box string, o *out) {
	t.in[box] = true
	if _, set := t.hard[box]["h"]; set {
		o.Effect("loaded " + box)
	}
}

func (t *toy) Unload(box string) { delete(t.hard, box) }

func (t *toy) Apply(at storage.Offset, r *rec) {
	if r.gone {
		delete(t.hard[r.box], r.register)
	} else {
		if t.hard[r.box] == nil {
			t.hard[r.box] = map[string]cell{}
		}
		t.hard[r.box][r.register] = cell{r.value, at}
	}
	t.last[r.box] = max(t.last[r.box], at)
}

func (t *toy) Handle(now time.Time, in machine.Input[ask], o *out) {
	box := in.Req.box
	switch in.Req.op {
	case "put":
		for kv := range strings.SplitSeq(in.Req.args, ",") {
			k, v, _ := strings.Cut(kv, "=")
			t.put(box, k, v, o)
		}
		o.Reply(in.Token, "ok")
	case "get":
		o.Reply(in.Token, t.hard[box][in.Req.args].value)
	case "wait":
		k, v, _ := strings.Cut(in.Req.args, "=")
		if t.hard[box][k].value == v {
			o.Reply(in.Token, "at once")
		} else {
			t.soft[box] = append(t.soft[box], waiter{in.Token, k, v})
		}
	case "alarm":
		t.due = append(t.due, alarm{now.Add(in.Req.after), box, in.Req.args})
		slices.SortStableFunc(t.due, func(a, b alarm) int { return a.at.Compare(b.at) })
		o.Reply(in.Token, "set")
	case "echo":
		o.Effect(in.Req.args)
		o.Reply(in.Token, "echoed")
	}
}

// Limit is small, so that scripts can exceed it.
func (t *toy) Limit(ask) int { return 200 }

// Refuse changes all replies of the step, including those of waiters.
func (t *toy) Refuse(_ time.Time, _ machine.Input[ask], o *out) {
	for i := range o.Replies {
		o.Replies[i].Resp = "too large"
	}
}

func (t *toy) put(box, k, v string, o *out) {
	o.Record(rec{box, k, v, v == ""})
	t.soft[box] = slices.DeleteFunc(t.soft[box], func(w waiter) bool {
		if w.register == k && w.value == v {
			o.Reply(w.token, "waited for "+v)
			return true
		}
		return false
	})
}

func (t *toy) NextTimer() (time.Time, bool) {
	if len(t.due) == 0 {
		return time.Time{}, false
	}
	return t.due[0].at, true
}

func (t *toy) Fire(now time.Time, o *out) {
	if a := t.due[0]; !a.at.After(now) {
		t.due = t.due[1:]
		t.put(a.box, a.register, "rang", o)
	}
}

// IdleSize counts one byte for each idle box.
func (t *toy) IdleSize() (n int) {
	for box := range t.in {
		if t.idle(box) {
			n++
		}
	}
	return n
}

func (t *toy) idle(box string) bool {
	return len(t.soft[box]) == 0 && !slices.ContainsFunc(t.due, func(a alarm) bool { return a.box == box })
}

// Evict evicts all idle boxes that are durable, regardless of when they were used.
func (t *toy) Evict(durable storage.Offset, _ time.Time) (oldest, latest time.Time, some bool) {
	for box := range t.in {
		if t.idle(box) && t.last[box] < durable {
			delete(t.in, box)
			delete(t.hard, box)
		}
	}
	return oldest, latest, t.IdleSize() > 0
}

// Dump prints the hard state.
func (t *toy) Dump(w io.Writer) {
	for _, box := range slices.Sorted(maps.Keys(t.hard)) {
		for _, k := range slices.Sorted(maps.Keys(t.hard[box])) {
			fmt.Fprintf(w, "%s.%s=%s@%d\n", box, k, t.hard[box][k].value, t.hard[box][k].at)
		}
	}
}

type toyCodec struct{}

func (toyCodec) RemoveUnsupported(*rec) {}

func (toyCodec) Append(key, value []byte, r *rec) ([]byte, []byte, bool) {
	return append(key, r.box+"/"+r.register...), append(value, r.value...), r.gone
}

func (toyCodec) Txn(*rec) storage.Txn { return storage.Txn{} }

func (toyCodec) Decode(r storage.Record) rec {
	box, register, _ := strings.Cut(string(r.Key), "/")
	return rec{box, register, string(r.Value), r.Value == nil}
}

func toyIndex(_ storage.ShardID, key []byte) ([]byte, storage.Class) {
	box, register, ok := bytes.Cut(key, []byte("/"))
	switch {
	case !ok:
		return nil, storage.Orphan
	case string(register) == "h":
		return box, storage.Header
	}
	return box, storage.Body
}
