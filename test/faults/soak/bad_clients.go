package main

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"regexp"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

// command tells the process of the bad clients what to do. If Report is true, the process only reports. Otherwise it
// stops the current faults, and starts new ones if Addr is set.
type command struct {
	Report bool
	Addr   string
	Groups int    // number of good groups
	Only   string // regular expression for the faults
	Seed   uint64
	For    time.Duration // after this time, the clients stop repeating their faults
}

// report tells how often each fault has occurred so far. The process answers each command with one, before it starts new
// faults. A fault that occurs only once in a phase therefore still raises its count in a later report.
type report struct {
	Brokers brokers // only in the first report
	Counts  map[string]int64
	Failed  string // first error while connecting to kcoord, if there was one
}

// brokers holds the address of each kcoord's broker. They cannot share one: the decoy would mirror its groups there, and
// the other kcoord would then leave the groups of the same names to the broker.
type brokers struct{ Server, Decoy string }

// fault is one way to misbehave. Each call of the function act misbehaves once, as the client with the given
// number.
type fault struct {
	name    string
	clients int
	every   time.Duration // time from the end of one call of act to the start of the next
	act     func(ctx context.Context, b *badRun, client int) error
}

// badRun is a phase in which the bad clients are active.
type badRun struct {
	command
	tally  *counters
	number int           // differs between phases
	random *rand.ChaCha8 // each client has a copy of the badRun with its own source
}

// counters counts the faults of all phases.
type counters struct {
	mu      sync.Mutex
	of      map[string]*atomic.Int64
	refused string // error of the first connection that failed
}

// misbehave is the main function of the bad clients' process. It executes commands until its input ends.
func misbehave(ctx context.Context, in io.Reader, out io.Writer) error {
	ofServer, err := broker()
	if err != nil {
		return err
	}
	defer ofServer.Close()
	ofDecoy, err := broker()
	if err != nil {
		return err
	}
	defer ofDecoy.Close()
	done := &counters{of: map[string]*atomic.Int64{}}
	commands, reports := json.NewDecoder(bufio.NewReader(in)), json.NewEncoder(out)
	if err := reports.Encode(report{Brokers: brokers{ofServer.ListenAddrs()[0], ofDecoy.ListenAddrs()[0]}}); err != nil {
		return err
	}
	stop := func() {}
	defer func() { stop() }()
	for phases := 0; ; {
		var o command
		if err := commands.Decode(&o); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if !o.Report {
			stop()
			stop = func() {}
		}
		if err := reports.Encode(done.report()); err != nil {
			return err
		}
		if o.Addr != "" {
			phases++
			stop = (&badRun{command: o, tally: done, number: phases}).start(ctx)
		}
	}
}

// broker starts the broker behind kcoord, with a few megabytes of records.
func broker() (*kfake.Cluster, error) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(100, topicName))
	if err != nil {
		return nil, err
	}
	w, err := rawclient.Dial(cluster.ListenAddrs()[0])
	if err != nil {
		return nil, err
	}
	defer w.Close()
	for range 16 {
		resp, err := rawclient.Do(w, produceRequest(topicName, make([]byte, 256<<10)), kmsg.NewPtrProduceResponse())
		if err != nil {
			return nil, err
		}
		if err := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); err != nil {
			return nil, fmt.Errorf("soak: filling the broker: %w", err)
		}
	}
	return cluster, nil
}

// start starts all selected faults. The returned function ends them and waits until their connections are closed.
func (b *badRun) start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	only := regexp.MustCompile(b.Only)
	for _, h := range faults {
		if !only.MatchString(h.name) {
			continue
		}
		n := b.tally.counter(h.name)
		for client := range h.clients {
			own := *b
			own.random = rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, b.Seed, b.number, h.name, client)))
			all.Go(func() { own.repeat(ctx, h, client, n) })
		}
	}
	return func() { cancel(); all.Wait() }
}

// repeat repeats a fault. The clients start at different times, so that they do not all act at the same time.
func (b *badRun) repeat(ctx context.Context, h fault, client int, n *atomic.Int64) {
	end := time.Now().Add(b.For)
	for wait := min(h.every*time.Duration(client+1)/time.Duration(h.clients), time.Second); ; wait = h.every {
		if !pause(ctx, wait) {
			return
		}
		n.Add(1)
		err := h.act(ctx, b, client) // errors are expected here
		if refused := (*net.OpError)(nil); errors.As(err, &refused) && refused.Op == "dial" && ctx.Err() == nil {
			b.tally.refuse(fmt.Errorf("%s: %w", h.name, err))
		}
		if time.Now().After(end) {
			return
		}
	}
}

// dial opens a connection that is closed at the end of the phase.
func (b *badRun) dial(ctx context.Context) (*rawclient.Conn, error) {
	w, err := rawclient.Dial(b.Addr)
	if err == nil {
		context.AfterFunc(ctx, func() { w.Close() })
	}
	return w, err
}

func (a *counters) counter(name string) *atomic.Int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.of[name] == nil {
		a.of[name] = &atomic.Int64{}
	}
	return a.of[name]
}

func (a *counters) refuse(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.refused == "" {
		a.refused = err.Error()
	}
}

func (a *counters) report() report {
	a.mu.Lock()
	defer a.mu.Unlock()
	r := report{Counts: map[string]int64{}, Failed: a.refused}
	for name, n := range a.of {
		r.Counts[name] = n.Load()
	}
	return r
}

// badClients controls the process of the bad clients.
type badClients struct {
	brokers  brokers
	cmd      *exec.Cmd
	in       io.WriteCloser
	commands *json.Encoder
	out      *json.Decoder
}

func startBadClients() (*badClients, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	g := &badClients{cmd: exec.Command(self, "-role", "bad")}
	g.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // for lowerPriority
	g.cmd.Env = append(os.Environ(), "SOAK_ROLE=bad")       // for TestMain, because the test's binary has no flag -role
	g.cmd.Stderr = os.Stderr
	if g.in, err = g.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := g.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	g.commands, g.out = json.NewEncoder(g.in), json.NewDecoder(out)
	if err := g.cmd.Start(); err != nil {
		return nil, fmt.Errorf("soak: starting the bad clients: %w", err)
	}
	var r report
	if err := g.out.Decode(&r); err != nil {
		return nil, fmt.Errorf("soak: the bad clients did not start: %w", err)
	}
	g.brokers = r.Brokers
	return g, nil
}

// lowerPriority keeps the bad clients from taking CPU time from kcoord, because real clients run on other machines.
// Call it after the good groups exist. The process also runs the brokers, and kcoord refuses a new group with
// NOT_COORDINATOR if its broker does not answer in time.
func (g *badClients) lowerPriority() error {
	const lowest = 19
	// On Linux, PRIO_PROCESS would change only one thread.
	return os.NewSyscallError("setpriority", syscall.Setpriority(syscall.PRIO_PGRP, g.cmd.Process.Pid, lowest))
}

// send sends a command and returns the report.
func (g *badClients) send(o command) (r report, err error) {
	if err = g.commands.Encode(o); err == nil {
		err = g.out.Decode(&r)
	}
	if err == nil && r.Failed != "" {
		err = fmt.Errorf("soak: kcoord refused a connection: %s", r.Failed)
	}
	return r, err
}

// begin starts the faults and waits until each has occurred at least once.
func (g *badClients) begin(ctx context.Context, o command) error {
	before, err := g.send(o)
	if err != nil {
		return err
	}
	return g.awaitFaults(ctx, o.Only, before)
}

// awaitFaults waits until each fault that matches the pattern has occurred since an earlier report.
func (g *badClients) awaitFaults(ctx context.Context, pattern string, before report) error {
	only := regexp.MustCompile(pattern)
	return until(ctx, rawclient.ResponseTimeout, func() error {
		r, err := g.send(command{Report: true})
		if err != nil {
			return err
		}
		for name, n := range r.Counts {
			if only.MatchString(name) && n <= before.Counts[name] {
				return fmt.Errorf("soak: the fault %q did not occur", name)
			}
		}
		return nil
	})
}

func (g *badClients) stop() error {
	g.in.Close()
	return g.cmd.Wait()
}

// pause waits. It returns false if ctx has ended.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
