package shardtest

import (
	"fmt"
	"io"
	"time"

	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/storage"
)

// Dumper is a machine that can print its hard state, which is the state that is rebuilt from records.
type Dumper[Req, Rec, Resp, Eff any] interface {
	machine.Machine[Req, Rec, Resp, Eff]
	Dump(w io.Writer)
}

// Checked wraps a machine. It panics if a request's entity is not in memory, or if the machine changes its hard state outside of
// Apply. Hard state is the state that is rebuilt from records.
type Checked[Req, Rec, Resp, Eff any] struct {
	Dumper[Req, Rec, Resp, Eff]
}

func (c Checked[Req, Rec, Resp, Eff]) unchanged(what string, decide func()) {
	before := Dump(c)
	decide()
	if after := Dump(c); after != before {
		panic(fmt.Sprintf("%s changed the hard state from:\n%s\nto:\n%s", what, before, after))
	}
}

func (c Checked[Req, Rec, Resp, Eff]) need(entity string, one bool) {
	if one && !c.Has(entity) {
		panic(fmt.Sprintf("entity %q is not in memory", entity))
	}
}

// Handle is part of machine.Machine.
func (c Checked[Req, Rec, Resp, Eff]) Handle(now time.Time, in machine.Input[Req], out *machine.Output[Rec, Resp, Eff]) {
	c.need(c.Touches(in.Req))
	c.unchanged("Handle", func() { c.Dumper.Handle(now, in, out) })
}

// Refuse is part of machine.Machine.
func (c Checked[Req, Rec, Resp, Eff]) Refuse(now time.Time, in machine.Input[Req], out *machine.Output[Rec, Resp, Eff]) {
	c.unchanged("Refuse", func() { c.Dumper.Refuse(now, in, out) })
	if len(out.Records) > 0 {
		panic("Refuse wrote records")
	}
}

// Fire is part of machine.Machine.
func (c Checked[Req, Rec, Resp, Eff]) Fire(now time.Time, out *machine.Output[Rec, Resp, Eff]) {
	c.unchanged("Fire", func() { c.Dumper.Fire(now, out) })
}

// Loaded is part of machine.Machine.
func (c Checked[Req, Rec, Resp, Eff]) Loaded(now time.Time, entity string, out *machine.Output[Rec, Resp, Eff]) {
	c.unchanged("Loaded", func() { c.Dumper.Loaded(now, entity, out) })
	c.need(entity, true)
}

// watched wraps a backend, so that a harness can see the most recently opened log and its durable offset.
type watched struct {
	storage.Backend
	durable *storage.Offset
	log     *storage.Log
}

// Open opens a shard's log.
func (w watched) Open(id storage.ShardID, durable func(storage.Offset, error)) (storage.Log, error) {
	log, err := w.Backend.Open(id, func(end storage.Offset, err error) {
		if err == nil {
			*w.durable = end
		}
		durable(end, err)
	})
	if err == nil {
		*w.durable, *w.log = log.End(), log
	}
	return log, err
}
