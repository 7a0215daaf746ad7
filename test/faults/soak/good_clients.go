package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// topicName is the topic of all committed offsets.
const topicName = "soak"

// session is the session timeout of the good clients. It is long, because a short session could time out while this
// process pauses.
const session = 2 * time.Minute

// goodClients are the well-behaved clients.
type goodClients struct {
	plan
	members []*member // members with consecutive indexes belong to different groups

	tally  atomic.Pointer[tally] // measurements of the current phase; nil between phases
	broken atomic.Int64          // number of failures
	first  atomic.Pointer[error] // first failure
	ending atomic.Bool
	all    sync.WaitGroup
}

// connectAll connects all members and lets them join their groups.
func connectAll(ctx context.Context, p plan, addr string) (*goodClients, error) {
	size := p.connections / p.groups
	f := &goodClients{plan: p, members: make([]*member, p.connections)}
	slots := make(chan struct{}, 500) // groups that join at the same time
	errs := make(chan error, p.groups)
	for g := range p.groups {
		go func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			errs <- f.formGroup(ctx, addr, g, size)
		}()
	}
	var all []error
	for range p.groups {
		all = append(all, <-errs)
	}
	if err := errors.Join(all...); err != nil {
		return nil, err
	}
	for _, m := range f.members {
		f.all.Go(m.receive)
	}
	return f, nil
}

// formGroup creates a group. Its members join until all have the same generation. Groups with odd numbers use the
// consumer protocol.
func (f *goodClients) formGroup(ctx context.Context, addr string, g, size int) error {
	members, per := make([]*member, size), f.offsets/f.connections
	for i := range members {
		members[i] = &member{goodClients: f, group: fmt.Sprintf("good-%d", g), from: i * per, n: per}
		f.members[i*f.groups+g] = members[i]
	}
	if g%2 == 1 {
		return joinConsumerGroup(ctx, addr, members)
	}
	errs := make(chan error, size)
	for _, m := range members {
		go func() { errs <- m.join(ctx, addr, size) }()
	}
	var all []error
	for range size {
		all = append(all, <-errs)
	}
	return errors.Join(all...)
}

// fail counts a failure of a good client.
func (f *goodClients) fail(err error) {
	if f.ending.Load() {
		return
	}
	f.broken.Add(1)
	f.first.CompareAndSwap(nil, &err)
}

// errors returns an error if there were failures.
func (f *goodClients) errors() error {
	n := f.broken.Load()
	if n == 0 {
		return nil
	}
	return fmt.Errorf("soak: %d failures of good clients; the first: %w", n, *f.first.Load())
}

// send starts to send requests. The returned function stops that and waits until the last request is sent.
func (f *goodClients) send(ctx context.Context) (stopSending func()) {
	ctx, stop := context.WithCancel(ctx)
	sent := make(chan struct{})
	go func() { f.run(ctx); close(sent) }()
	return func() { stop(); <-sent }
}

// run sends requests when they are due, until ctx ends. Heartbeats, commits and fetches each go through all members in
// turn, so the rate is constant.
func (f *goodClients) run(ctx context.Context) {
	n := len(f.members)
	flows := []*flow{
		{every: f.heartbeatEvery / time.Duration(n), send: (*member).sendHeartbeat},
		{every: f.commitEvery / time.Duration(n), send: (*member).commit},
		{every: f.fetchEvery / time.Duration(n), send: (*member).fetch},
	}
	began := time.Now()
	for ctx.Err() == nil {
		next := flows[0]
		for _, fl := range flows[1:] {
			if fl.due() < next.due() {
				next = fl
			}
		}
		if wait := next.due() - time.Since(began); wait > 0 {
			time.Sleep(wait)
		} else if t := f.tally.Load(); t != nil {
			t.late(-wait)
		}
		next.send(f.members[next.sent%n])
		next.sent++
	}
}

// flow is the schedule of one kind of request.
type flow struct {
	every time.Duration
	sent  int
	send  func(*member)
}

func (fl *flow) due() time.Duration { return time.Duration(fl.sent) * fl.every }

// measure collects latencies until the returned function is called.
func (f *goodClients) measure() (stop func() *tally) {
	t := &tally{}
	f.tally.Store(t)
	return func() *tally {
		f.tally.Store(nil)
		return t
	}
}

// close closes all connections.
func (f *goodClients) close() {
	f.ending.Store(true)
	for _, m := range f.members {
		m.w.Close()
	}
	f.all.Wait()
}
