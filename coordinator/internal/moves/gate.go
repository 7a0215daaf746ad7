package moves

import "sync"

// gate keeps the batches of idle groups apart from the moves of groups in use, whose requests would wait for them.
// Any number of one kind may run at once.
type gate struct {
	entry   chan struct{} // a lock for areIdle, and for additions to running
	areIdle bool
	running sync.WaitGroup
}

func newGate() *gate { return &gate{entry: make(chan struct{}, 1)} }

// begin waits until no work of the other kind runs.
func (g *gate) begin(areIdle bool) (end func()) {
	g.entry <- struct{}{}
	defer func() { <-g.entry }()
	if g.areIdle != areIdle {
		g.running.Wait()
		g.areIdle = areIdle
	}
	g.running.Add(1)
	return g.running.Done
}
