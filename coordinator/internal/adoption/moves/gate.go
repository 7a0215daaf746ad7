package moves

import (
	"sync"
	"time"
)

// maxGateWait limits how long moves of idle groups and moves of groups in use wait for each other in gate.begin. It exceeds the
// longest time for which a move to kcoord may delay a group's requests. Work that lasts even longer is waiting for a broker, and
// must not block other work.
const maxGateWait = maxCopy + time.Second

// gate keeps two kinds of work from running at the same time: moving batches of idle groups, and moving groups in use. Otherwise
// the requests of a group in use would wait for the batches. Any amount of work of one kind may run at once.
type gate struct {
	entry   chan struct{} // a lock for the other fields
	areIdle bool
	running *sync.WaitGroup
}

func newGate() *gate { return &gate{entry: make(chan struct{}, 1), running: &sync.WaitGroup{}} }

// begin admits work on idle groups (if areIdle is set) or on groups in use. It first waits until the work of the other kind has
// ended, but at most for maxGateWait.
func (g *gate) begin(areIdle bool) (end func()) {
	g.entry <- struct{}{}
	defer func() { <-g.entry }()
	if g.areIdle != areIdle {
		others, ended := g.running, make(chan struct{})
		go func() {
			others.Wait()
			close(ended)
		}()
		select {
		case <-ended:
		case <-time.After(maxGateWait):
		}
		g.areIdle, g.running = areIdle, &sync.WaitGroup{}
	}
	g.running.Add(1)
	return g.running.Done
}
