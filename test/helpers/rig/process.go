package rig

import (
	"os"
	"os/exec"
	"strings"

	"github.com/kcoord/kcoord/internal/panics"
)

// Process is a program other than kcoord that runs in the background.
type Process struct {
	cmd    *exec.Cmd
	log    transcript
	exited chan struct{}
}

// Background starts a command, and kills it when the test ends. After a failure it shows the end of the output.
func Background(t T, name string, cmd *exec.Cmd) *Process {
	t.Helper()
	p := &Process{cmd: cmd, exited: make(chan struct{})}
	cmd.Stdout, cmd.Stderr = &p.log, &p.log
	endWithParent(cmd)
	Check(t, cmd.Start())
	go func() {
		_ = cmd.Wait() // most processes are killed
		close(p.exited)
	}()
	t.Cleanup(func() {
		p.Kill()
		checkNoPanic(t, name, p.Log())
		if t.Failed() {
			log := p.Log()
			t.Logf("the log of %s ends with:\n%s", name, log[max(0, len(log)-8000):])
		}
	})
	return p
}

// PID returns the process id.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Signal sends a signal.
func (p *Process) Signal(s os.Signal) error { return p.cmd.Process.Signal(s) }

// Log returns the output so far.
func (p *Process) Log() string { return p.log.String() }

// Runs reports whether the process was started and has not exited.
func (p *Process) Runs() bool { return p != nil && !isClosed(p.exited) }

// Kill ends the process with SIGKILL, if it runs.
func (p *Process) Kill() {
	if p.Runs() {
		_ = p.Signal(os.Kill) // it may just have exited
		<-p.exited
	}
}

// checkNoPanic fails the test if kcoord has recovered from a panic. Clients retry, so the test may not have noticed it.
func checkNoPanic(t T, name, log string) {
	for line := range strings.Lines(log) {
		if strings.Contains(line, panics.LogMessage) {
			t.Fatalf("%s has panicked: %s", name, line)
		}
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Output runs a command that must succeed, and returns its stdout and stderr.
func Output(t T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", cmd, err, out)
	}
	return string(out)
}
