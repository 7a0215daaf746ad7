package shard

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/storage"
)

// Errors that Do replies with instead of a response.
var (
	// ErrFailed means that the shard failed, or was closed, before the request's result was durable. The request may still have
	// taken effect.
	ErrFailed = errors.New("shard: failed before the request was durable")
	// ErrLoading means that the shard or the entity could not be read. A retry may succeed.
	ErrLoading = errors.New("shard: cannot be read")
)

// Options are the parts of a shard. Their functions must not block.
type Options[Req, Rec, Resp, Eff any] struct {
	ID      storage.ShardID
	Backend storage.Backend
	Codec   machine.Codec[Rec]
	// New returns an empty machine. It is called whenever the shard opens.
	New func() machine.Machine[Req, Rec, Resp, Eff]
	Now func() time.Time
	// Monotonic is a clock that never jumps. The shard compares Now with it to detect jumps of Now. If the machine is a
	// machine.Shifter, it learns of these jumps. Nil means that Now never jumps.
	Monotonic func() time.Duration
	// Check can refuse a request that belongs to the shard, before the machine sees it. It runs under the shard's lock,
	// after the entity was loaded. It may be nil.
	Check func(Req) error
	// Effect carries out an effect. It is nil if the machine has no effects.
	Effect func(Eff)
	// Timer is called, under the shard's lock, when the time of the next Fire has changed.
	Timer func(at time.Time)
	// Stepped is an optional callback. The shard calls it with the machine each time the machine has run, and with nil after it
	// has dropped the machine. It runs under the shard's lock.
	Stepped func(m machine.Machine[Req, Rec, Resp, Eff])
	// Memory limits the memory of idle entities. Nil: nothing is evicted.
	Memory *Memory
	// Opened is called under the shard's lock after the shard was opened. The argument took is the time that the opening took.
	// Soon afterwards, another goroutine should call Shard.Open, which loads the entities that must be in memory. Opened may be
	// nil.
	Opened func(took time.Duration)
	// Failed reports a failed append, a failed opening, or an entity that could not be read. The same error is reported
	// at most every ten seconds.
	Failed func(err error)
}

// Shard runs the machine of one shard.
type Shard[Req, Rec, Resp, Eff any] struct {
	o Options[Req, Rec, Resp, Eff]

	mu       sync.Mutex // released only by unlock and pause
	epoch    uint64     // incremented when the shard opens and when it drops its machine
	closed   bool
	m        machine.Machine[Req, Rec, Resp, Eff] // nil: not open
	log      storage.Log
	admitter machine.Admitter[Req] // m, if it implements this interface
	cache    machine.Cache         // m, if it implements this interface
	expirer  machine.Expirer       // m, if it implements this interface
	replacer machine.Replacer[Rec] // m, if it implements this interface
	// end is the position at which the log would end if all of the shard's appends had succeeded. After a failed append, it
	// differs from Log.End until the log has reported the failure. Replies wait for end, so no step that saw the failed records
	// sends its reply.
	end     position
	durable position
	hasLazy bool      // the log may have lazy records that wait for a sync
	now     time.Time // the time that the machine got in its latest call

	token    machine.Token // the token of the latest request
	parked   map[machine.Token]func(Resp, error)
	gated    queue[Resp, Eff]
	released []delivery[Resp, Eff] // replies and effects that unlock will deliver

	loads    map[string]*load // by entity
	required []string         // entities that must be in memory, and were not loaded yet since the shard opened
	pages    pages
	private  *privateNames // replaced when the shard opens
	// loadBuffer is reused between loads. It is nil while a load uses it.
	loadBuffer []located[Rec]

	progress *progress   // what the log has reported
	reported atomic.Bool // true if the log has updated the field progress, and the shard has not handled the update yet

	footprint footprint
	due       time.Time // the time that was last passed to Options.Timer
	jumps     Jumps
	// failure is the latest error that was reported to Options.Failed. The same error is not reported again before repeatAt.
	failure  string
	repeatAt time.Time

	out machine.Output[Rec, Resp, Eff]
}

// delivery is a reply or an effect. The shard holds it back until all records that were appended before it are durable.
type delivery[Resp, Eff any] struct {
	gate  position // the delivery is released when the log has reached this position
	kind  kind
	reply func(Resp, error)
	resp  Resp
	eff   Eff
}

type kind uint8

const (
	response kind = iota // reply with resp
	failure              // reply with ErrFailed
	effect               // carry out eff
)

// New returns a shard that opens when it is first used.
func New[Req, Rec, Resp, Eff any](o Options[Req, Rec, Resp, Eff]) *Shard[Req, Rec, Resp, Eff] {
	return &Shard[Req, Rec, Resp, Eff]{o: o, parked: map[machine.Token]func(Resp, error){}}
}

// Do handles a request. When it returns, the machine has decided. reply is called exactly once: with the response when
// it is durable, or with ErrFailed or ErrLoading. This can happen before Do returns.
func (s *Shard[Req, Rec, Resp, Eff]) Do(req Req, reply func(Resp, error)) {
	_ = s.do(req, reply, plain)
}

// DoLazily is like Do for a request that is repeated after a crash. If the request writes records, they share a later sync, and
// reply does not wait for it. The caller must not pass such a reply on. It may only rely on the order that
// storage.Log.AppendLazily promises.
func (s *Shard[Req, Rec, Resp, Eff]) DoLazily(req Req, reply func(Resp, error)) {
	_ = s.do(req, reply, lazy)
}

// Offer is like Do, but first asks the machine whether kcoord or the broker owns the entity. If the broker owns it, reply gets
// ownership.ErrAtBroker. If the request must wait, Offer returns ownership.ErrUnknown or ErrHeld, and does not call reply.
func (s *Shard[Req, Rec, Resp, Eff]) Offer(req Req, reply func(Resp, error)) error {
	return s.do(req, reply, offered)
}

// mode says which method has started a step.
type mode uint8

const (
	plain   mode = iota // Do, a timer or a load
	offered             // Offer
	lazy                // DoLazily
)

func (s *Shard[Req, Rec, Resp, Eff]) do(req Req, reply func(Resp, error), how mode) error {
	s.mu.Lock()
	defer panics.Exit()
	if err := s.prepare(req); err != nil {
		s.unlock()
		var none Resp
		reply(none, err)
		return nil
	}
	s.tick()
	if how == offered && s.admitter != nil {
		if err := s.admitter.Admit(s.now, req); err != nil {
			err = s.turnAway(err, reply)
			s.unlock()
			return err
		}
	}
	if s.o.Check != nil {
		if err := s.o.Check(req); err != nil {
			s.refuse(err, reply)
			s.unlock()
			return nil
		}
	}
	s.token++
	in := machine.Input[Req]{Token: s.token, Req: req}
	s.m.Handle(s.now, in, &s.out)
	s.finish(&in, reply, how)
	s.unlock()
	return nil
}

// Fire fires timers that are due, up to a limit. The caller calls it again at the time that Timer reports.
func (s *Shard[Req, Rec, Resp, Eff]) Fire() {
	for range 16 {
		if !s.fire(16) {
			return
		}
	}
}

// fire fires at most the given number of due timers. It reports whether more timers are due. Requests can run between
// two calls.
func (s *Shard[Req, Rec, Resp, Eff]) fire(most int) (more bool) {
	s.mu.Lock()
	defer s.unlock()
	defer panics.Exit()
	if s.ensureOpen() != nil {
		return false
	}
	s.tick()
	for n := 0; s.m != nil; n++ {
		at, armed := s.m.NextTimer()
		if !armed || at.After(s.now) || n == most {
			s.setTimer(at, armed)
			return n == most
		}
		s.m.Fire(s.now, &s.out)
		s.finish(nil, nil, plain)
	}
	return false
}

// Evict is part of Evicter.
func (s *Shard[Req, Rec, Resp, Eff]) Evict(before time.Time) (oldest, latest time.Time, some bool) {
	s.mu.Lock()
	defer s.unlock()
	defer panics.Exit()
	if s.m == nil {
		return oldest, latest, false
	}
	return s.m.Evict(s.durable.offset, before)
}

// tick sets the time for the next call of the machine (a step). It truncates the time to milliseconds, as records do. Otherwise
// the state in memory would differ from the state after a replay of the log.
func (s *Shard[Req, Rec, Resp, Eff]) tick() {
	now := s.o.Now()
	if s.o.Monotonic != nil {
		if by := s.jumps.Step(now, s.o.Monotonic()); by != 0 {
			if m, ok := s.m.(machine.Shifter); ok {
				m.Shift(by)
			}
		}
	}
	s.now = now.Truncate(time.Millisecond)
}

// Close ends all pending requests with ErrFailed and refuses new ones. Records that were appended before still become
// durable.
func (s *Shard[Req, Rec, Resp, Eff]) Close() {
	s.mu.Lock()
	defer s.unlock()
	defer panics.Exit()
	s.closed = true
	s.drop()
}

// Reopen drops the machine, as after a failed append. Before the next machine is created, it calls the given function
// with the log's end. The shard is locked during this call.
func (s *Shard[Req, Rec, Resp, Eff]) Reopen(before func(end storage.Offset)) error {
	s.mu.Lock()
	defer s.unlock()
	defer panics.Exit()
	if err := s.ensureOpen(); err != nil {
		return err
	}
	before(s.end.offset)
	s.drop()
	return nil
}

// Look calls see under the shard's lock. see gets the machine, or nil if the shard is not open. The machine's state may not be
// durable yet, so use it for statistics and not for replies. see must not block.
func (s *Shard[Req, Rec, Resp, Eff]) Look(see func(machine.Machine[Req, Rec, Resp, Eff])) {
	s.mu.Lock()
	defer s.unlock()
	defer panics.Exit()
	see(s.m)
}

// LookAt is like Look, but first opens the shard and loads an entity. The entity stays in memory until see returns. This
// does not count as a use of the entity. After an error, see is not called.
func (s *Shard[Req, Rec, Resp, Eff]) LookAt(entity string, see func(machine.Machine[Req, Rec, Resp, Eff])) (wasInMemory bool, err error) {
	s.mu.Lock()
	defer s.unlock()
	defer panics.Exit()
	wasInMemory = s.m != nil && s.m.Has(entity)
	if err := s.ensureLoaded(entity); err != nil {
		return false, err
	}
	see(s.m)
	return wasInMemory, nil
}

// Adjust is like Look, for functions that change the machine's settings.
func (s *Shard[Req, Rec, Resp, Eff]) Adjust(change func(machine.Machine[Req, Rec, Resp, Eff])) {
	s.mu.Lock()
	defer s.unlock()
	defer panics.Exit()
	change(s.m)
	if s.m != nil {
		s.updateTimer()
	}
}

// Waiting returns two counts. The result gated counts the replies and effects that wait for their records to become durable. The
// result parked counts the requests that the machine has not answered yet.
func (s *Shard[Req, Rec, Resp, Eff]) Waiting() (gated, parked int) {
	s.mu.Lock()
	defer s.unlock()
	defer panics.Exit()
	return s.gated.len(), len(s.parked)
}

// finish completes a call of the machine (a step). It applies and appends the new records, and delays the replies and effects
// until the records are durable. The arguments in and reply are nil if the call was not for a request.
func (s *Shard[Req, Rec, Resp, Eff]) finish(in *machine.Input[Req], reply func(Resp, error), how mode) {
	defer s.out.Reset()
	if len(s.out.Records) > 0 {
		if err := s.write(in, how); err != nil {
			if reply != nil {
				s.released = append(s.released, delivery[Resp, Eff]{kind: failure, reply: reply})
			}
			s.failed(err)
			return
		}
	}
	if len(s.out.Records) == 0 && len(s.out.Replies)+len(s.out.Effects) > 0 && !s.log.Current() {
		s.confirm()
	}
	answered := reply == nil
	for _, r := range s.out.Replies {
		fn := reply
		if !answered && r.Token == in.Token {
			answered = true
			if how == lazy && len(s.out.Records) > 0 {
				s.released = append(s.released, delivery[Resp, Eff]{kind: response, reply: fn, resp: r.Resp})
				continue
			}
		} else if fn = s.parked[r.Token]; fn == nil {
			panic(fmt.Sprintf("shard %d, offset %d: more than one reply to request %d", s.o.ID, s.end.offset, r.Token))
		} else {
			delete(s.parked, r.Token)
		}
		s.send(delivery[Resp, Eff]{kind: response, reply: fn, resp: r.Resp})
	}
	if !answered {
		s.parked[in.Token] = reply
	}
	for _, e := range s.out.Effects {
		s.send(delivery[Resp, Eff]{kind: effect, eff: e})
	}
	s.updateTimer()
	s.stepped()
}

// send releases a reply or an effect once all records that the shard has appended so far are durable. In a quorum, it also waits
// for all calls of Log.Confirm so far, which prove that this node still leads.
func (s *Shard[Req, Rec, Resp, Eff]) send(d delivery[Resp, Eff]) {
	d.gate = s.end
	if s.durable.reaches(d.gate) {
		s.released = append(s.released, d)
		return
	}
	s.gated.push(d)
	if s.hasLazy {
		s.hasLazy = false
		s.log.Hurry()
	}
}

// write encodes, applies and appends the records that the machine has just produced. If the records exceed the machine's size
// limit for the request, the machine refuses the request, and nothing is written.
func (s *Shard[Req, Rec, Resp, Eff]) write(in *machine.Input[Req], how mode) error {
	limit := math.MaxInt
	if in != nil {
		limit = s.m.Limit(in.Req)
	}
	enc := encoders.Get().(*encoder)
	defer encoders.Put(enc)
	recs, fit := encode(enc, s.o.Codec, s.out.Records, s.now, limit)
	if !fit {
		s.out.Records = nil
		s.m.Refuse(s.now, *in, &s.out)
		return nil
	}
	for i := range recs {
		at, rec := s.end.offset+storage.Offset(i), &s.out.Records[i]
		if s.replacer != nil {
			if replaced := s.replacer.Replaced(rec); replaced >= 0 {
				recs[i].Replaces = int64(at - replaced)
			}
		}
		s.private.add(recs[i].Key)
		s.m.Apply(at, rec)
	}
	var err error
	if s.hasLazy = how == lazy; s.hasLazy {
		err = s.log.AppendLazily(recs)
	} else {
		err = s.log.Append(recs)
	}
	if err != nil {
		return err
	}
	s.end.offset += storage.Offset(len(recs))
	return nil
}

// failed drops the machine after a failed append.
func (s *Shard[Req, Rec, Resp, Eff]) failed(err error) {
	if errors.Is(err, storage.ErrDeposed) {
		s.closed = true // never open again: if this node becomes the leader again, it creates new shards
	} else {
		s.o.Failed(fmt.Errorf("shard %d: append: %w", s.o.ID, err))
	}
	s.drop()
}

// drop drops the machine and ends all pending requests with ErrFailed.
func (s *Shard[Req, Rec, Resp, Eff]) drop() {
	for _, d := range s.gated.popTo(s.end, nil) {
		if d.kind == response {
			s.released = append(s.released, delivery[Resp, Eff]{kind: failure, reply: d.reply})
		}
	}
	for _, fn := range s.parked {
		s.released = append(s.released, delivery[Resp, Eff]{kind: failure, reply: fn})
	}
	clear(s.parked)
	s.m, s.admitter, s.cache, s.expirer, s.replacer = nil, nil, nil, nil, nil
	s.log, s.progress, s.required, s.loads, s.pages = nil, nil, nil, nil, pages{}
	s.epoch++
	s.setTimer(s.o.Now().Add(reopenAfter), !s.closed)
	s.stepped()
}

// updateTimer passes the time of the next Fire to Options.Timer if it has changed.
func (s *Shard[Req, Rec, Resp, Eff]) updateTimer() {
	if at, armed := s.m.NextTimer(); armed && !at.Equal(s.due) || !armed && !s.due.IsZero() {
		s.setTimer(at, armed)
	}
}

func (s *Shard[Req, Rec, Resp, Eff]) stepped() {
	if s.o.Stepped != nil {
		s.o.Stepped(s.m)
	}
}

func (s *Shard[Req, Rec, Resp, Eff]) setTimer(at time.Time, armed bool) {
	if !armed {
		at = time.Time{}
	}
	s.due = at
	if s.o.Timer != nil {
		s.o.Timer(at)
	}
}

// reopenAfter is the time after which a failed shard opens again even if it gets no request, because it may have
// timers.
const reopenAfter = time.Second
