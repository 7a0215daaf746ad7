package moves

import (
	"sync"
	"time"
)

// maxGateWait exceeds the time for which a take holds requests. Work that lasts longer waits for a broker, and must not stop the others.
const maxGateWait = maxCopy + time.Second

// gate keeps the batches of idle groups apart from the moves of groups in use, whose requests would wait for them.
// Any number of one kind may run at once.
type gate struct {
	entry   chan struct{} // a lock for the other fields
	areIdle bool
	running *sync.WaitGroup
}

func newGate() *gate { return &gate{entry: make(chan struct{}, 1), running: &sync.WaitGroup{}} }

// begin waits until no work of the other kind runs, or for maxGateWait.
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
