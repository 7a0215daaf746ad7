package main

import (
	"sync"
	"time"

	"github.com/kcoord/kcoord/test/helpers/quantile"
)

// kind is a kind of request of the good clients.
type kind int

const (
	heartbeat kind = iota
	commit
	fetch
	kinds
)

func (k kind) String() string { return [kinds]string{"heartbeat", "commit", "fetch"}[k] }

// tally holds the latencies of a phase.
type tally struct {
	mu     sync.Mutex
	took   [kinds][]uint32 // microseconds
	behind []uint32        // delays of requests that were sent late
}

func (t *tally) add(k kind, d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.took[k] = append(t.took[k], uint32(d.Microseconds()))
}

func (t *tally) late(d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.behind = append(t.behind, uint32(d.Microseconds()))
}

// quantiles returns a quantile of the latencies for each kind of request, in milliseconds.
func (t *tally) quantiles(q float64) (of [kinds]float64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for k := range of {
		of[k] = milliseconds(t.took[k], q)
	}
	return of
}

// milliseconds returns a quantile of times in microseconds. The result is in milliseconds.
func milliseconds(times []uint32, q float64) float64 { return float64(quantile.Of(times, q)) / 1000 }
