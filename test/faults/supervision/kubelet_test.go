//go:build linux && kafka && full

package supervision

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestKubelet(t *testing.T) {
	t.Parallel()
	s := newDeployment(t)
	var all []supervisor
	for _, h := range s.hosts {
		p := &pod{t: t, example: s.example, host: h}
		p.create()
		t.Cleanup(p.powerOff)
		all = append(all, p)
	}
	r, victim := newTrial(s, all), all[0].(*pod)
	r.failSidecar()
	r.step("the operator deletes the pod", func() {
		victim.delete()
		r.awaitCommits()
		victim.create()
	})
	r.expectNoNeedlessRestarts()
}

const (
	// syncInterval is how often the kubelet looks at the containers.
	syncInterval = time.Second
	// backoff delays each restart of a container but the first. A real kubelet doubles it each time, up to five minutes.
	backoff = 10 * time.Second
)

// pod does the kubelet's work for one pod.
type pod struct {
	t       *testing.T
	example example
	host    *host

	sidecar, broker *container
	started, checks atomic.Int64
	endSync         func()
}

type container struct {
	name string
	spec containerSpec
	line []string
	run  atomic.Pointer[run] // nil before the first start

	// Only the pod's goroutine uses these fields.
	hasRestarted bool
	exited       time.Time // zero while the container runs
}

// run is one start of a container.
type run struct {
	*rig.Process
	isUp   atomic.Bool           // the startup probe has succeeded
	failed atomic.Pointer[probe] // the probe that demands a restart
}

func (c *container) runs() bool { r := c.run.Load(); return r != nil && r.Runs() }

func (p *pod) create() {
	p.sidecar = &container{name: "sidecar", spec: p.example.sidecar, line: p.host.sidecar}
	p.broker = &container{name: "broker", spec: p.example.broker, line: p.host.broker}
	format := rig.Background(p.t, "format", command(p.host.format...))
	ctx, cancel := context.WithCancel(p.t.Context())
	var wg sync.WaitGroup
	p.endSync = func() { cancel(); wg.Wait() }
	wg.Go(func() {
		for tick := time.Tick(syncInterval); ctx.Err() == nil; <-tick {
			if !format.Runs() {
				p.sync(ctx)
			}
		}
	})
}

// sync stops the containers that have failed a probe, and then starts those that do not run. Like the kubelet, it waits
// for each stop. The kubelet's order is random, so sync uses the worse one.
func (p *pod) sync(ctx context.Context) {
	for _, c := range []*container{p.broker, p.sidecar} {
		if r := c.run.Load(); r != nil && r.failed.Load() != nil {
			r.stop(p.example.graceAfter(r.failed.Load()))
		}
	}
	p.start(ctx, p.sidecar)
	if p.broker.run.Load() != nil || p.sidecar.runs() && p.sidecar.run.Load().isUp.Load() {
		p.start(ctx, p.broker)
	}
}

func (p *pod) start(ctx context.Context, c *container) {
	if c.runs() || ctx.Err() != nil {
		return
	}
	if c.run.Load() != nil {
		if c.exited.IsZero() {
			c.exited = time.Now()
		}
		if c.hasRestarted && time.Since(c.exited) < backoff {
			return
		}
		c.hasRestarted, c.exited = true, time.Time{}
	}
	r := &run{Process: rig.Background(p.t, fmt.Sprint(c.name, " ", p.host.index), command(c.line...))}
	c.run.Store(r)
	p.started.Add(1)
	go func() {
		if c.spec.Startup != nil && !p.probe(ctx, r, c.spec.Startup, func() bool { return true }) {
			return
		}
		r.isUp.Store(true)
		if c.spec.Liveness != nil {
			p.probe(ctx, r, c.spec.Liveness, func() bool {
				if c.name == "sidecar" {
					p.checks.Add(1)
				}
				return false
			})
		}
	}()
}

// probe repeats a probe until it fails too often or the container ends. It calls isDone after each success, and returns
// true as soon as that does.
func (p *pod) probe(ctx context.Context, r *run, spec *probe, isDone func() bool) bool {
	<-time.After(seconds(spec.Delay))
	for failures, tick := 0, time.Tick(spec.period()); ctx.Err() == nil && r.Runs(); <-tick {
		if get(p.host.addresses[spec.Get.Port], spec.Get.Path, spec.timeout()) == nil {
			failures = 0
			if isDone() {
				return true
			}
		} else if failures++; failures == spec.failures() {
			r.failed.Store(spec)
			break
		}
	}
	return false
}

func (r *run) stop(grace time.Duration) {
	_ = r.Signal(syscall.SIGTERM) // it may have exited
	for end, tick := time.Now().Add(grace), time.Tick(50*time.Millisecond); r.Runs() && time.Now().Before(end); {
		<-tick
	}
	r.Kill()
}

// end stops the broker, and then the sidecar.
func (p *pod) end(grace time.Duration) {
	p.endSync()
	for _, c := range []*container{p.broker, p.sidecar} {
		if c.runs() {
			c.run.Load().stop(grace)
		}
	}
}

func (p *pod) delete()                        { p.end(p.example.grace) }
func (p *pod) powerOff()                      { p.end(0) }
func (p *pod) signalSidecar(s syscall.Signal) { rig.Check(p.t, p.sidecar.run.Load().Signal(s)) }
func (p *pod) brokerRuns() bool               { return p.broker.runs() }
func (p *pod) starts() string                 { return fmt.Sprint(p.started.Load()) }
func (p *pod) lastCheck() string              { return fmt.Sprint(p.checks.Load()) }
