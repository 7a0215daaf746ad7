package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// placement says where the bad clients are in a phase.
type placement int

const (
	calm     placement = iota // there are no bad clients
	atDecoy                   // they use the second kcoord, so only the load of the machine can affect the good clients
	atServer                  // they use the same kcoord as the good clients
	placements
)

// run is a run of soak with its processes and clients.
type run struct {
	plan
	server      *server
	decoy       *decoy
	goodClients *goodClients
	bad         *badClients
	base        state // resources that kcoord used before the first phase
}

// phase holds the measurements of a phase.
type phase struct {
	name  string
	took  time.Duration
	tally *tally
	cpu   float64 // kcoord's CPU time, in cores
	busy  float64 // CPU time of the whole machine, in cores
	peak  state   // resources at the end of the phase, before the bad clients stop
	after state   // resources after kcoord has cleaned up
}

// cleanupTime limits how long kcoord may take to clean up after the bad clients. Their sessions and transactions end
// after some seconds, their connections at once.
const cleanupTime = 90 * time.Second

func soak(t rig.T, p plan) (err error) {
	ctx := t.Context()
	if err := p.check(); err != nil {
		return err
	}
	debug.SetGCPercent(2000) // garbage collections of this process would affect the latencies
	fmt.Println("seed", p.seed)
	bad, err := startBadClients()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, bad.stop()) }()
	s := start(t, bad.brokers.Server)
	other, err := p.decoy(ctx, start(t, bad.brokers.Decoy))
	if err != nil {
		return err
	}
	defer other.close()
	r := &run{plan: p, server: s, decoy: other, bad: bad}
	return r.all(ctx)
}

// all connects the good clients and runs the phases.
func (r *run) all(ctx context.Context) (err error) {
	began := time.Now()
	if r.goodClients, err = connectAll(ctx, r.plan, string(r.server.Address)); err != nil {
		return err
	}
	f := r.goodClients
	defer f.close()
	fmt.Printf("%d groups of %d members joined in %s\n", r.groups, r.connections/r.groups, time.Since(began).Round(time.Millisecond))
	defer f.send(ctx)()
	if err := f.waitCommitted(ctx); err != nil {
		return err
	}
	if err := r.server.CheckNothingPassed(); err != nil {
		return err
	}
	if r.isTimed {
		if err := r.bad.lowerPriority(); err != nil {
			return err
		}
	}
	if r.base, err = r.server.readState(ctx, true); err != nil {
		return err
	}
	heading(os.Stdout, r.base)
	phases, err := r.runPhases(ctx)
	if err != nil {
		return errors.Join(err, f.errors(), r.decoy.goodClients.errors())
	}
	did, err := r.bad.send(command{})
	if err != nil {
		return err
	}
	fmt.Println()
	for _, name := range slices.Sorted(maps.Keys(did.Counts)) {
		fmt.Printf("%8d × %s\n", did.Counts[name], name)
	}
	fmt.Println()
	return errors.Join(f.errors(), r.verdict(os.Stdout, phases), r.end(ctx))
}

// runPhases runs all phases.
func (r *run) runPhases(ctx context.Context) (phases []phase, err error) {
	for _, only := range r.faults() {
		for with := range placements {
			if with != atServer && !r.isTimed {
				continue
			}
			ph, err := r.phase(ctx, with, only)
			if err != nil {
				return nil, err
			}
			phases = append(phases, ph)
			ph.print(os.Stdout)
		}
	}
	return phases, nil
}

// drainFor is shutdown.timeout.ms. extraTime is how much longer kcoord may take to exit.
const (
	drainFor  = 5 * time.Second
	extraTime = 2 * time.Second
)

// end stops kcoord while all clients are active, including the bad ones.
func (r *run) end(ctx context.Context) error {
	s := r.server
	begun := r.bad.begin(ctx, command{Addr: string(s.Address), Groups: r.groups, Seed: r.seed, Only: r.only, For: drainFor + extraTime})
	r.goodClients.ending.Store(true)
	began := time.Now()
	s.Stop()
	took := time.Since(began)
	fmt.Printf("kcoord exited %s after SIGTERM, with all clients active; shutdown.timeout.ms is %s\n", took.Round(time.Millisecond), drainFor)
	if r.isTimed && took > drainFor+extraTime {
		return errors.Join(begun, fmt.Errorf("soak: kcoord took %s to exit", took))
	}
	return begun
}

// faults returns a regular expression for each round. It matches the names of the faults that occur in the round.
func (p plan) faults() (of []string) {
	if !p.each {
		return slices.Repeat([]string{p.only}, p.rounds)
	}
	only := regexp.MustCompile(p.only)
	for _, h := range faults {
		if only.MatchString(h.name) {
			of = append(of, "^"+regexp.QuoteMeta(h.name)+"$")
		}
	}
	return of
}

// waitCommitted waits until each member has committed, so that all offsets exist.
func (f *goodClients) waitCommitted(ctx context.Context) error {
	return until(ctx, 2*f.commitEvery+rawclient.ResponseTimeout, func() error {
		if err := f.errors(); err != nil {
			return err
		}
		missing := 0
		for _, m := range f.members {
			m.mu.Lock()
			if m.acked == 0 {
				missing++
			}
			m.mu.Unlock()
		}
		if missing > 0 {
			return fmt.Errorf("soak: %d members have no acknowledged commit", missing)
		}
		return nil
	})
}

func (p plan) phaseLength() time.Duration {
	return p.duration / time.Duration(int(placements)*p.rounds)
}

// maxLeadTime is how much longer than a phase the bad clients may be active, because they start before it. If this process
// stalls, they stop by themselves. Otherwise the longer phase would fill kcoord's bounded buffers further, which looks like a leak.
const maxLeadTime = 3 * time.Second

// phase runs one phase and waits until kcoord has cleaned up.
func (r *run) phase(ctx context.Context, with placement, only string) (ph phase, err error) {
	s := r.server
	ph.name = [placements]string{"calm", "decoy", "bad"}[with]
	if r.each && with == atServer {
		ph.name = strings.ReplaceAll(strings.Trim(only, "^$"), `\`, "")
	}
	if with != calm {
		at := [placements]*server{atDecoy: r.decoy.server, atServer: s}[with]
		if err := r.bad.begin(ctx, command{Addr: string(at.Address), Groups: r.groups, Seed: r.seed, Only: only, For: r.phaseLength() + maxLeadTime}); err != nil {
			return ph, err
		}
	}
	if err := r.measure(ctx, &ph); err != nil {
		return ph, err
	}
	if with != calm {
		if _, err := r.bad.send(command{}); err != nil {
			return ph, err
		}
	}
	err = until(ctx, cleanupTime, func() error {
		if ph.after, err = s.readState(ctx, false); err != nil {
			return err
		}
		return ph.after.differs(r.base)
	})
	if err != nil {
		return ph, fmt.Errorf("soak: kcoord did not clean up: %w", err)
	}
	ph.after, err = s.readState(ctx, true)
	return ph, errors.Join(err, r.goodClients.errors())
}

// measure waits until a phase ends, and stores its measurements in ph.
func (r *run) measure(ctx context.Context, ph *phase) error {
	s := r.server
	before, err := s.readState(ctx, false)
	if err != nil {
		return err
	}
	busy := machineCPU()
	began, stop := time.Now(), r.goodClients.measure()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(r.phaseLength()):
	}
	ph.tally, ph.took = stop(), time.Since(began)
	ph.busy = (machineCPU() - busy) / ph.took.Seconds()
	if ph.peak, err = s.readState(ctx, false); err != nil {
		return err
	}
	ph.cpu = (ph.peak.cpu - before.cpu) / ph.took.Seconds()
	return nil
}

// An increase up to these limits does not count as a leak. Pebble's background work needs some goroutines and files,
// and so does the request that reads the metrics.
const (
	slackGoroutines = 30
	slackFiles      = 40
	slackIdle       = 1000 // KB of groups that the bad clients created; their names are reused, so the number is limited
)

// differs compares the resources that kcoord uses now with those in base. It returns an error for each one that has
// grown by more than the allowed difference.
func (st state) differs(base state) (err error) {
	for _, one := range []struct {
		what           string
		is, was, slack int
	}{
		{"connections", st.connections, base.connections, 0},
		{"goroutines", st.goroutines, base.goroutines, slackGoroutines},
		{"open files", st.files, base.files, slackFiles},
		{"KB of idle groups", st.idle, base.idle, slackIdle},
	} {
		if one.is > one.was+one.slack {
			err = errors.Join(err, fmt.Errorf("%s: %d instead of %d", one.what, one.is, one.was))
		}
	}
	return err
}

func heading(w io.Writer, base state) {
	fmt.Fprintf(w, "before the first phase: %d connections, %d goroutines, %d files, %d KB of idle groups, heap %.0f MB, RSS %.0f MB\n\n",
		base.connections, base.goroutines, base.files, base.idle, base.heap, base.rss)
	fmt.Fprintln(w, "     p50 ms        p99 ms             cores  connec- gorou-       heap  RSS")
	fmt.Fprintln(w, "  beat commit   beat commit  fetch kcoord all tions  tines  files  MB   MB")
}

func (ph *phase) print(w io.Writer) {
	p50, p99 := ph.tally.quantiles(0.5), ph.tally.quantiles(0.99)
	fmt.Fprintf(w, "%6.2f %6.2f %6.2f %6.2f %6.2f %5.2f %4.2f %6d %6d %6d %4.0f %4.0f %s\n", p50[heartbeat], p50[commit],
		p99[heartbeat], p99[commit], p99[fetch], ph.cpu, ph.busy, ph.peak.connections, ph.peak.goroutines, ph.peak.files, ph.after.heap, ph.peak.rss, ph.name)
}
