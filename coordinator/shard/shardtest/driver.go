package shardtest

import (
	"io"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/storage"
)

// Driver runs a machine without a shard. After each call of the machine (a step), it applies the new records at once, and keeps
// them in a slice as if all were durable. It checks that only Apply changes the hard state, which is the state that is rebuilt
// from records. The test sets the driver's clock.
type Driver[M Dumper[Req, Rec, Resp, Eff], Req, Rec, Resp, Eff any] struct {
	Transcript
	Machine   M
	Now       time.Time
	Log       []Rec // the index is the record's offset
	Out       machine.Output[Rec, Resp, Eff]
	Token     machine.Token // the token of the latest request
	Loads     int           // entities loaded so far
	IdleLimit int           // Evict frees memory until idle entities take at most this number of bytes

	Fail    func(format string, args ...any)
	Load    func(entity string) // applies the stored records of an entity
	Show    func(Rec) string
	Replied func([]machine.Reply[Resp]) // called after each call of the machine, once the new records are applied
	Effect  func(Eff)
}

// Need loads an entity, unless it is already in memory.
func (d *Driver[M, Req, Rec, Resp, Eff]) Need(entity string) {
	if d.Machine.Has(entity) {
		return
	}
	d.Loads++
	d.Load(entity)
	d.Step(func() { d.Machine.Loaded(d.Now, entity, &d.Out) })
	if !d.Machine.Has(entity) {
		d.Fail("%q is not in memory after it was loaded", entity)
	}
}

// Step runs the function step, which calls the machine once. It then applies the machine's new records, and passes on its replies
// and effects.
func (d *Driver[M, Req, Rec, Resp, Eff]) Step(step func()) {
	before := Dump(d.Machine)
	step()
	if after := Dump(d.Machine); after != before {
		d.Fail("a step changed the hard state from:\n%s\nto:\n%s", before, after)
	}
	for _, r := range d.Out.Records {
		d.Printf("  %s\n", d.Show(r))
		d.Apply(r)
	}
	d.Replied(d.Out.Replies)
	effects := slices.Clone(d.Out.Effects)
	d.Out.Reset()
	for _, e := range effects {
		d.Effect(e)
	}
}

// Apply appends a record to the log and applies it.
func (d *Driver[M, Req, Rec, Resp, Eff]) Apply(r Rec) {
	d.Log = append(d.Log, r)
	d.Machine.Apply(storage.Offset(len(d.Log)-1), &r)
}

// Evict removes from memory the entities that were idle for the longest time. It keeps the one that was used last.
func (d *Driver[M, Req, Rec, Resp, Eff]) Evict() {
	durable := storage.Offset(len(d.Log))
	for d.Machine.IdleSize() > d.IdleLimit {
		oldest, latest, some := d.Machine.Evict(durable, time.Time{}.Add(1)) // evicts entities that were never used
		if !some || !oldest.Before(latest) {
			return
		}
		d.Machine.Evict(durable, oldest.Add(1))
	}
}

// Advance moves the clock forward and fires the timers that become due.
func (d *Driver[M, Req, Rec, Resp, Eff]) Advance(by time.Duration) {
	fired := 0 // number of timers that have fired at the current time
	for end := d.Now.Add(by); ; {
		at, armed := d.Machine.NextTimer()
		if !armed || at.After(end) {
			d.Now = end
			return
		}
		fired++
		if at.After(d.Now) {
			d.Now, fired = at, 0
		}
		if fired > 10_000 {
			d.Fail("timers of the same time fire without end")
			return
		}
		d.fire()
	}
}

// fire fires one timer, and prints the time if the timer did anything.
func (d *Driver[M, Req, Rec, Resp, Eff]) fire() {
	before := d.Take()
	d.Step(func() { d.Machine.Fire(d.Now, &d.Out) })
	d.Evict()
	printed := d.Take()
	d.Printf("%s", before)
	if printed != "" {
		d.Printf("%s:\n%s", Elapsed(d.Now), printed)
	}
}

// Jump changes the wall clock and tells the machine by how much, as a shard does.
func (d *Driver[M, Req, Rec, Resp, Eff]) Jump(by time.Duration) {
	d.Now = d.Now.Add(by)
	if m, is := any(d.Machine).(machine.Shifter); is {
		m.Shift(by)
	}
	d.Advance(0)
}

// Dump returns the hard state of a machine as text.
func Dump(m interface{ Dump(io.Writer) }) string {
	var b strings.Builder
	m.Dump(&b)
	return b.String()
}

// Elapsed prints a time as the duration since Start, and the zero time as "never".
func Elapsed(t time.Time) string {
	if t.IsZero() {
		return "never"
	}
	return t.Sub(Start).String()
}

// CodeName returns the name of an error code.
func CodeName(code int16) string {
	if code == 0 {
		return "NONE"
	}
	return kerr.TypedErrorForCode(code).Message
}
