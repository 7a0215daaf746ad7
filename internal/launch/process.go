package launch

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// Process is a running `kcoord dev`, `kcoord serve` or `kcoord watch`.
type Process struct {
	Kafka, Admin, HTTP string          // the listeners' addresses, or "off" for a disabled listener; Kafka is empty for `kcoord watch`
	Exited             <-chan struct{} // closed after the process has exited and its whole log was read

	cmd    *exec.Cmd
	result error // the error with which the process ended, or nil; set before Exited is closed
}

// Start runs a command and waits until kcoord accepts connections. It calls log(line) for each line of kcoord's log,
// without the line break. The line is valid only during the call. If log is nil, the lines are dropped.
func Start(ctx context.Context, cmd *exec.Cmd, log func(line []byte)) (*Process, error) {
	cmd.Args = append(cmd.Args, "--log-format", "json")
	stderr, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("starting kcoord: %w", err)
	}
	started, exited := make(chan struct{}), make(chan struct{})
	p := &Process{Exited: exited, cmd: cmd}
	go func() {
		p.follow(stderr, log, started)
		p.result = cmd.Wait()
		close(exited)
	}()
	select {
	case <-started:
		return p, nil
	case <-exited:
		return nil, fmt.Errorf("kcoord exited during the start: %v", cmd.ProcessState)
	case <-ctx.Done():
		p.Kill()
		return nil, context.Cause(ctx)
	}
}

// follow reads the log until kcoord exits, and finds the addresses in it.
func (p *Process) follow(stderr io.Reader, log func([]byte), started chan<- struct{}) {
	lines := bufio.NewScanner(stderr)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		if log != nil {
			log(lines.Bytes())
		}
		var line struct{ Kafka, Admin, HTTP string }
		if p.Admin == "" && json.Unmarshal(lines.Bytes(), &line) == nil && line.Admin != "" {
			p.Kafka, p.Admin, p.HTTP = line.Kafka, line.Admin, line.HTTP
			close(started)
		}
	}
	_, _ = io.Copy(io.Discard, stderr) // a line longer than 1 MB ends the loop, but the rest of the log must still be read
}

// PID returns the process id.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Signal sends a signal.
func (p *Process) Signal(s os.Signal) error { return p.cmd.Process.Signal(s) }

// Stop sends SIGTERM and waits until kcoord has exited. It returns an error if the exit status is not 0. After the time
// limit it kills kcoord.
func (p *Process) Stop(limit time.Duration) error {
	if err := p.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-p.Exited:
		return p.result
	case <-time.After(limit):
		p.Kill()
		return fmt.Errorf("kcoord does not exit within %s", limit)
	}
}

// Kill sends SIGKILL and waits until kcoord has exited.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill() // it may already have exited
	<-p.Exited
}

// Status describes how kcoord has exited.
//
// REQUIRES: Exited is closed.
func (p *Process) Status() string { return p.cmd.ProcessState.String() }
