package rig

import (
	"os"
	"strconv"
	"syscall"
)

// Target is a process that a fault can hit, such as a Node, a Broker or a Process.
type Target interface {
	Signal(os.Signal) error
	Runs() bool
}

// Pause stops processes with SIGSTOP until the caller calls resume. A second call of resume does no harm.
func Pause[P Target](t T, processes ...P) (resume func()) {
	t.Helper()
	send := func(s os.Signal) {
		t.Helper()
		for _, p := range processes {
			Check(t, p.Signal(s))
		}
	}
	send(syscall.SIGSTOP)
	return func() { send(syscall.SIGCONT) }
}

// ExpectRunning ends the test if a process has exited. Call it before a fault, which would hide the exit.
func ExpectRunning[P Target](t T, processes ...P) {
	t.Helper()
	for _, p := range processes {
		if !p.Runs() {
			t.Fatalf("%v exited by itself", p)
		}
	}
}

// CrashAndRestart kills the node, and starts it again at once.
func (n *Node) CrashAndRestart() {
	n.t.Helper()
	n.Kill()
	n.Start()
}

// CrashAndRestartLeader kills the node that leads now, and starts it again at once.
func (c *Cluster) CrashAndRestartLeader() { c.Leader().CrashAndRestart() }

// TransferTo makes a node the leader.
func (c *Cluster) TransferTo(n *Node) {
	c.t.Helper()
	c.Do("a transfer to "+n.String(), func(leader *Node) (err error) {
		if leader != n {
			_, err = leader.Admin("quorum", "transfer", strconv.Itoa(n.ID))
		}
		return err
	})
}
