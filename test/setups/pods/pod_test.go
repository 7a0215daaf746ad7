//go:build helm && linux

package pods

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// pod is one start of a pod of the StatefulSet.
type pod struct {
	podTemplate
	link
	name, dir string
	main      process
	log       *os.File

	cancel     context.CancelFunc
	stopSignal syscall.Signal // set before cancel
	stopped    chan struct{}

	isInitialized atomic.Bool
	isTerminating atomic.Bool
	readySince    atomic.Pointer[time.Time] // nil unless the pod is ready
	lastReadiness atomic.Value              // the error of the latest readiness probe, as a string
}

func seconds(n, fallback int) time.Duration { return time.Duration(cmp.Or(n, fallback)) * time.Second }

// newPod does the work of the kubelet. The kubelet would restart a container that fails, but here the test fails.
func (k *kubernetes) newPod(ordinal int) *pod {
	p := &pod{podTemplate: k.set.Spec.Template, link: k.network.connect(ordinal), dir: k.t.TempDir(), stopped: make(chan struct{})}
	p.name = fmt.Sprint(k.set.Metadata.Name, "-", ordinal)
	k.logf("start %s at %s", p.name, p.address)
	hosts := fmt.Sprintf("127.0.0.1 localhost\n%s %s.%s %[2]s\n", p.address, p.name, fullName(k.set.Spec.ServiceName))
	writeFile(k.t, filepath.Join(p.dir, "etc/hosts"), hosts, 0o644)
	writeFile(k.t, filepath.Join(p.dir, "etc/resolv.conf"), resolvConf(namespace), 0o644)
	volumes := k.prepareVolumes(p)
	var inits []process
	for _, c := range p.Spec.InitContainers {
		inits = append(inits, k.resolve(p, c, volumes))
	}
	p.main = k.resolve(p, p.Spec.Containers[0], volumes)
	var err error
	if p.log, err = os.Create(filepath.Join(p.dir, "log")); err != nil {
		k.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	p.cancel = cancel
	go func() {
		defer close(p.stopped)
		if err := p.run(ctx, inits, k.publish); err != nil {
			k.t.Errorf("%s: %v", p.name, err)
		}
	}()
	k.t.Cleanup(func() {
		p.stop(syscall.SIGKILL)
		if k.t.Failed() {
			log := p.output()
			k.t.Logf("the log of %s at %s ends with:\n%s", p.name, p.address, log[max(0, len(log)-5000):])
		}
		p.log.Close()
	})
	return p
}

func (p *pod) output() string {
	content, _ := os.ReadFile(p.log.Name())
	return string(content)
}

// run runs the containers until the context ends. It calls changed when the pod's readiness changes.
func (p *pod) run(ctx context.Context, inits []process, changed func()) error {
	for _, r := range inits {
		cmd, err := p.start(ctx, r, p.log)
		if err == nil {
			err = cmd.Wait()
		}
		if err != nil {
			return unlessEnded(ctx, fmt.Errorf("an init container has failed: %w", err))
		}
	}
	p.isInitialized.Store(true)
	cmd, err := p.start(ctx, p.main, p.log)
	if err != nil {
		return unlessEnded(ctx, err)
	}
	probing, stopProbes := context.WithCancel(ctx)
	var probeErr error
	var probes sync.WaitGroup
	probes.Go(func() {
		if probeErr = p.probe(probing, changed); probeErr != nil {
			cmd.Process.Kill()
		}
	})
	cmd.Wait()
	stopProbes()
	probes.Wait()
	if ctx.Err() == nil || p.stopSignal == syscall.SIGTERM && !cmd.ProcessState.Success() {
		return errors.Join(probeErr, fmt.Errorf("the container has ended with %v", cmd.ProcessState))
	}
	return nil
}

func unlessEnded(ctx context.Context, err error) error {
	select {
	case <-ctx.Done():
		return nil
	default:
		return err
	}
}

// stop sends a signal, and waits until the containers have ended.
func (p *pod) stop(signal syscall.Signal) {
	if p.stopSignal == 0 {
		p.stopSignal = signal
	}
	p.cancel()
	<-p.stopped
}

// probe runs the probes more often than their period, so a pod counts as ready at the earliest possible moment. A probe
// fails after as much time as the kubelet would allow.
func (p *pod) probe(ctx context.Context, changed func()) error {
	c := p.Spec.Containers[0]
	hasStarted, lastAlive, lastReady := false, time.Now(), time.Now()
	for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
		vital := c.Liveness
		if !hasStarted && c.Startup != nil {
			vital = c.Startup
		}
		if err := p.get(ctx, vital); err == nil {
			hasStarted, lastAlive = true, time.Now()
		} else if vital.hasExpired(lastAlive) {
			return unlessEnded(ctx, fmt.Errorf("the kubelet would restart the container: %w", err))
		}
		if !hasStarted && c.Startup != nil {
			continue
		}
		err := p.get(ctx, c.Readiness)
		p.lastReadiness.Store(fmt.Sprint(err))
		if err == nil {
			if lastReady = time.Now(); p.readySince.CompareAndSwap(nil, new(lastReady)) {
				changed()
			}
		} else if c.Readiness.hasExpired(lastReady) && p.readySince.Swap(nil) != nil {
			changed()
		}
	}
	return nil
}

func (r *probe) hasExpired(lastSuccess time.Time) bool {
	return time.Since(lastSuccess) > time.Duration(cmp.Or(r.Failures, 3))*seconds(r.Period, 10)
}

// get runs a probe once. A missing probe succeeds.
func (p *pod) get(ctx context.Context, r *probe) error {
	if r == nil {
		return nil
	}
	port := r.HTTPGet.Port
	for _, named := range p.Spec.Containers[0].Ports {
		if named.Name == port {
			port = fmt.Sprint(named.Number)
		}
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+net.JoinHostPort(p.address, port)+r.HTTPGet.Path, nil)
	if err != nil {
		return err
	}
	client := http.Client{Timeout: seconds(r.Timeout, 1), Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode >= http.StatusBadRequest {
		reason, _ := io.ReadAll(resp.Body)
		return fmt.Errorf("%s: %s: %s", r.HTTPGet.Path, resp.Status, reason)
	}
	return nil
}

// exec runs a command as kubectl exec does, and returns its output.
func (p *pod) exec(command string) (string, error) {
	r := p.main
	r.args = strings.Fields(command)
	var out strings.Builder
	cmd, err := p.start(context.Background(), r, &out)
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		return "", fmt.Errorf("%s in %s: %w: %s", command, p.name, err, &out)
	}
	return out.String(), nil
}
