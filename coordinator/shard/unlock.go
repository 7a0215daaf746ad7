package shard

import (
	"fmt"
	"sync/atomic"

	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/storage"
)

// progress holds the log's latest report of which records are durable. The shard allocates a new progress struct each time it
// opens, so that late reports from an earlier log have no effect.
type progress struct {
	end           atomic.Int64
	confirmations atomic.Int64
	failure       atomic.Pointer[error]
}

// report is the log's callback. It never waits for the shard's lock, because the callbacks of all shards share a goroutine. If
// another goroutine holds the lock, that goroutine handles the report when it calls unlock.
func (s *Shard[Req, Rec, Resp, Eff]) report(p *progress, end storage.Offset, err error) {
	if err != nil {
		failure := err // a separate variable, so that only failures allocate
		p.failure.Store(&failure)
	} else {
		p.end.Store(int64(end))
	}
	s.notify()
}

// confirm holds back the replies and effects of the machine's latest call, and of later calls, until the quorum has confirmed
// that this node is the leader.
func (s *Shard[Req, Rec, Resp, Eff]) confirm() {
	s.end.confirmations++
	p := s.progress
	s.log.Confirm(func() {
		p.confirmations.Add(1)
		s.notify()
	})
}

// notify handles a new progress report of the log. If the shard's lock is taken, it leaves the report to the holder of the lock.
func (s *Shard[Req, Rec, Resp, Eff]) notify() {
	defer panics.Exit()
	s.reported.Store(true)
	if s.mu.TryLock() {
		s.unlock()
	}
}

// unlock handles the log's latest report, unlocks mu, and delivers the replies and effects in s.released. If another report
// arrives meanwhile, it starts again.
func (s *Shard[Req, Rec, Resp, Eff]) unlock() {
	for {
		if s.reported.Swap(false) && s.m != nil {
			s.openGate()
		}
		s.reportIdle()
		released := s.released
		out := released
		var copied [maxCopied]delivery[Resp, Eff]
		if n := copy(copied[:], released); n == len(released) {
			out = copied[:n]
			clear(released)
			s.released = released[:0]
		} else {
			s.released = nil
		}
		s.mu.Unlock()
		for i := range out {
			s.deliver(&out[i])
		}
		if !s.reported.Load() || !s.mu.TryLock() {
			return
		}
	}
}

// pause releases the lock during a load. It delivers no replies, because the receiver of a reply may send a request for
// the entity that is being loaded. That request would wait for the load forever. Another goroutine handles the log's
// reports.
func (s *Shard[Req, Rec, Resp, Eff]) pause() {
	s.mu.Unlock()
	if s.reported.Load() {
		go func() {
			s.mu.Lock()
			s.unlock()
		}()
	}
}

// openGate releases the replies and effects whose records have become durable. If the log has failed, it also discards the state
// machine.
func (s *Shard[Req, Rec, Resp, Eff]) openGate() {
	failure := s.progress.failure.Load() // must be read before end: after a failure, end does not change any more
	end := storage.Offset(s.progress.end.Load())
	if end < s.durable.offset || end > s.end.offset {
		panic(fmt.Sprintf("shard %d: the log reports offset %d as durable, but it must be between %d and %d", s.o.ID, end, s.durable.offset, s.end.offset))
	}
	s.durable = position{end, s.progress.confirmations.Load()}
	s.released = s.gated.popTo(s.durable, s.released)
	if s.expirer != nil {
		s.expirer.EvictExpired(end)
	}
	if failure != nil {
		s.failed(*failure)
	}
}

func (s *Shard[Req, Rec, Resp, Eff]) deliver(d *delivery[Resp, Eff]) {
	switch d.kind {
	case response:
		d.reply(d.resp, nil)
	case failure:
		var none Resp
		d.reply(none, ErrFailed)
	case effect:
		s.o.Effect(d.eff)
	}
}
