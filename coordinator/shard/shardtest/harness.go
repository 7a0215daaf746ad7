// Package shardtest contains test harnesses for state machines. Harness runs a machine in a shard, on an in-memory log
// and in fake time. Driver runs a machine without a shard. RunScripts runs test scripts.
package shardtest

import (
	"fmt"
	"sort"
	"time"

	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/coordinator/shard"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/memlog"
)

// Start is the fake time at which a harness begins.
var Start = time.UnixMilli(1_700_000_000_000).UTC()

// Options are the parts of the shard under test.
type Options[Req, Rec, Resp, Eff any] struct {
	Index storage.Index
	Codec machine.Codec[Rec]
	New   func() machine.Machine[Req, Rec, Resp, Eff]
}

// Harness is a shard with its log and its clock. The test decides when appended records become durable.
type Harness[Req, Rec, Resp, Eff any] struct {
	Log     *memlog.Backend
	Shard   *shard.Shard[Req, Rec, Resp, Eff]
	Machine machine.Machine[Req, Rec, Resp, Eff] // the shard's latest machine
	Now     time.Time
	Replies map[string]Reply[Resp] // by request name
	// Events lists replies, effects and failures in order. The caller empties it.
	Events []string
	// Show prints a response.
	Show func(Resp) string
	// Durable is the offset after the last durable record.
	Durable storage.Offset
	// The function Replied is called before a reply is added to Replies. It may be nil.
	Replied func(name string, r Resp, err error)
	// The function Effect carries out effects. It may be nil.
	Effect func(Eff)

	o       Options[Req, Rec, Resp, Eff]
	log     storage.Log // the log that the shard opened last
	next    time.Time   // when Fire is due; zero: never
	pending map[string]bool
	opened  bool // Shard.Open must be called next
	busy    bool // the shard is being used
	effects []Eff
}

// Reply is the result of a request.
type Reply[Resp any] struct {
	Resp Resp
	Err  error
}

// New returns a harness whose shard has an empty log. Appended records become durable when Sync is called.
func New[Req, Rec, Resp, Eff any](o Options[Req, Rec, Resp, Eff]) *Harness[Req, Rec, Resp, Eff] {
	h := &Harness[Req, Rec, Resp, Eff]{
		o: o, Log: memlog.NewManual(o.Index), Now: Start,
		Replies: map[string]Reply[Resp]{}, pending: map[string]bool{},
		Show: func(r Resp) string { return fmt.Sprintf("%+v", r) },
	}
	h.start()
	return h
}

func (h *Harness[Req, Rec, Resp, Eff]) start() {
	h.next, h.log = time.Time{}, nil
	h.Shard = shard.New(shard.Options[Req, Rec, Resp, Eff]{
		Backend: watched{h.Log, &h.Durable, &h.log},
		Codec:   h.o.Codec,
		New: func() machine.Machine[Req, Rec, Resp, Eff] {
			h.Machine = h.o.New()
			return h.Machine
		},
		Now: func() time.Time { return h.Now },
		Effect: func(e Eff) {
			h.event("effect %+v", e)
			h.effects = append(h.effects, e)
		},
		Timer:  func(at time.Time) { h.next = at },
		Opened: func(time.Duration) { h.opened = true },
		Failed: func(err error) { h.event("failed: %v", err) },
	})
}

func (h *Harness[Req, Rec, Resp, Eff]) event(format string, args ...any) {
	h.Events = append(h.Events, fmt.Sprintf(format, args...))
}

// Ask sends a request under the given name, which must not have been used before.
func (h *Harness[Req, Rec, Resp, Eff]) Ask(name string, req Req) {
	h.pending[name] = true
	h.enter(func() { h.ask(name, req) })
}

func (h *Harness[Req, Rec, Resp, Eff]) ask(name string, req Req) {
	h.Shard.Do(req, func(r Resp, err error) {
		if !h.pending[name] {
			panic(fmt.Sprintf("more than one reply to %s: %+v, %v", name, r, err))
		}
		delete(h.pending, name)
		if h.Replied != nil {
			h.Replied(name, r, err)
		}
		h.Replies[name] = Reply[Resp]{r, err}
		if err != nil {
			h.event("%s: %v", name, err)
		} else {
			h.event("%s: %s", name, h.Show(r))
		}
	})
}

// enter calls the function use, which uses the shard. Afterwards it does the work that a real node does in other goroutines: it
// carries out the effects, and calls Shard.Open if the shard has just been opened. Nested calls leave this work to the outermost
// one.
func (h *Harness[Req, Rec, Resp, Eff]) enter(use func()) {
	if h.busy {
		use()
		return
	}
	h.busy = true
	defer func() { h.busy = false }()
	for use(); h.opened || len(h.effects) > 0; {
		if h.opened {
			h.opened = false
			_ = h.Shard.Open() // the shard has passed the error to Options.Failed
			continue
		}
		e := h.effects[0]
		h.effects = h.effects[1:]
		if h.Effect != nil {
			h.Effect(e)
		}
	}
}

// Pending returns the sorted names of all requests without a reply.
func (h *Harness[Req, Rec, Resp, Eff]) Pending() []string {
	var out []string
	for n := range h.pending {
		out = append(out, n)
	}
	sort.Strings(out)
	return out
}

// Sync makes all appended records durable, unless the log is on hold.
func (h *Harness[Req, Rec, Resp, Eff]) Sync() { h.enter(h.Log.Sync) }

// End returns the offset of the next record.
func (h *Harness[Req, Rec, Resp, Eff]) End() storage.Offset {
	if h.log == nil {
		return h.Durable
	}
	return h.log.End()
}

// Replay calls apply for every durable record, in the order of the log.
func (h *Harness[Req, Rec, Resp, Eff]) Replay(apply func(storage.Offset, *Rec)) error {
	var err error
	h.enter(func() { err = h.Shard.Open() })
	if err != nil {
		return err
	}
	return h.log.Read(0, func(at storage.Offset, r storage.Record) error {
		rec := h.o.Codec.Decode(r)
		apply(at, &rec)
		return nil
	})
}

// Advance moves the clock forward and fires each timer at its time.
func (h *Harness[Req, Rec, Resp, Eff]) Advance(d time.Duration) {
	until := h.Now.Add(d)
	for !h.next.IsZero() && !h.next.After(until) {
		h.Now = later(h.Now, h.next)
		at := h.next
		h.enter(h.Shard.Fire)
		if h.next.Equal(at) && !at.After(h.Now) {
			panic(fmt.Sprintf("a timer due at %s is still due after Fire", at))
		}
	}
	h.Now = until
}

// Crash drops all records that are not durable, and starts a new shard. Pending requests never get a reply, because
// their connections are closed.
func (h *Harness[Req, Rec, Resp, Eff]) Crash() {
	clear(h.pending)
	h.effects = nil
	h.Log = h.Log.Crash()
	h.start()
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
