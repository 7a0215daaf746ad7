//go:build linux

package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/quantile"
)

const (
	fleetGroupSize  = 10
	fleetShare      = 3 // partitions of each member
	fleetPartitions = fleetGroupSize * fleetShare
	// fleetPatience leaves time for members to lose their sessions, and to join again.
	fleetPatience = 4 * javaSession
)

func fleetTopic(replicas int) kmsg.CreateTopicsRequestTopic {
	return kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: fleetPartitions, ReplicationFactor: int16(replicas)}
}

// fleet is the consumers of the mode cluster.
type fleet struct {
	servers *trio
	size    int
	turn    time.Duration
	ctx     context.Context
	fail    context.CancelCauseFunc

	phase        atomic.Pointer[phase]
	lostSessions atomic.Int64
	lastRetried  atomic.Pointer[error]
}

type fleetGroup struct {
	name      string
	isClassic bool
	// The highest offset of each partition. They begin at 1.
	sent, acknowledged [fleetPartitions]atomic.Int64
}

// startFleet starts members that run for the rest of the mode. Half of the groups use each protocol.
func (b *bench) startFleet(servers *trio) *fleet {
	f := &fleet{servers: servers, size: b.groups * fleetGroupSize, turn: b.turn}
	var files syscall.Rlimit
	b.check(syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files))
	if needed := uint64(2*f.size + f.size/2); files.Cur < needed { // the leader has two for each member, and a reserve
		b.t.Fatalf("%d members need %d open files, but the limit is %d: raise ulimit -n, or lower -groups", f.size, needed, files.Cur)
	}
	f.ctx, f.fail = context.WithCancelCause(b.t.Context())
	f.beginPhase()
	var running sync.WaitGroup
	b.t.Cleanup(func() {
		f.fail(nil)
		running.Wait()
	})
	prefix, began := b.newName(), time.Now()
	for i := range b.groups {
		time.Sleep(time.Until(began.Add(joinTurns * b.turn * time.Duration(i) / time.Duration(b.groups))))
		g := &fleetGroup{name: fmt.Sprint(prefix, "-", i), isClassic: i%2 == 0}
		for range fleetGroupSize {
			running.Go(newFleetMember(f, g).run)
		}
	}
	return f
}

// phase has the successful requests that members with their share of partitions have sent since a certain time.
type phase struct {
	began               time.Time
	heartbeats, commits successes
}

type successes struct {
	mu        sync.Mutex
	latencies []time.Duration
	first     map[*fleetMember]time.Duration // since the phase began
}

func (f *fleet) beginPhase() *phase {
	p := &phase{began: time.Now()}
	p.heartbeats.first, p.commits.first = map[*fleetMember]time.Duration{}, map[*fleetMember]time.Duration{}
	f.phase.Store(p)
	return p
}

// await waits until each member has had a heartbeat and a commit acknowledged.
func (f *fleet) await(p *phase) error {
	for ; f.ctx.Err() == nil; time.Sleep(f.turn / 10) {
		served := min(p.heartbeats.members(), p.commits.members())
		if served == f.size {
			return nil
		}
		if time.Since(p.began) > fleetPatience {
			err := fmt.Errorf("only %d of %d members are served after %s", served, f.size, fleetPatience)
			if last := f.lastRetried.Load(); last != nil {
				err = fmt.Errorf("%w; the last error was: %w", err, *last)
			}
			return err
		}
	}
	return context.Cause(f.ctx)
}

// untilCommitted returns the time until a part of the members had committed.
func (p *phase) untilCommitted(part float64) time.Duration {
	p.commits.mu.Lock()
	defer p.commits.mu.Unlock()
	return quantile.Of(slices.Collect(maps.Values(p.commits.first)), part)
}

func (s *successes) add(m *fleetMember, phaseBegan, sent time.Time) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.latencies = append(s.latencies, now.Sub(sent))
	if _, ok := s.first[m]; !ok {
		s.first[m] = now.Sub(phaseBegan)
	}
}

func (s *successes) members() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.first)
}

func (s *successes) allLatencies() []time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.latencies)
}
