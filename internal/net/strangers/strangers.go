// Package strangers limits how many connections a listener serves before their clients have authenticated.
//
// A new connection waits for a free place, so a burst of honest clients loses no connection. If no place becomes free within a
// short time, the new connection evicts an older one. So clients that stall cannot lock others out.
package strangers

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"
)

// Limit has a fixed number of places for connections.
type Limit struct {
	places   int
	patience time.Duration

	mu              sync.Mutex
	served, waiting []*Place // each list has the oldest connection first
	timer           *time.Timer
	lastLeft        time.Time // when a served connection last gave up its place by itself
}

// NewLimit returns a Limit that serves a fixed number of connections at once. If all places are taken, a new connection waits. To
// make room, the Limit evicts a served connection, but only if the oldest served connection arrived at least patience ago.
//
// While connections keep finishing by themselves, there is a second condition: the oldest one must have had its place for half of
// patience. Otherwise honest clients that have waited in a long queue would be evicted as soon as they get a place.
func NewLimit(places int, patience time.Duration) *Limit {
	return &Limit{places: places, patience: patience}
}

// Place stands for one connection in a Limit, while the connection waits or is served.
type Place struct {
	limit   *Limit
	host    string
	arrived time.Time
	began   time.Time // when it got its place
	evict   func()
	ready   chan struct{} // closed when the connection no longer waits
}

// Enter requests a place for a new connection, and does not wait. The function evict is called if the connection later loses its
// place. evict must not call Leave.
func (l *Limit) Enter(remote net.Addr, evict func()) *Place {
	host, _, _ := net.SplitHostPort(remote.String())
	p := &Place{limit: l, host: host, arrived: time.Now(), evict: evict, ready: make(chan struct{})}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting = append(l.waiting, p)
	l.advance()
	return p
}

// Wait blocks until the connection may be served, Leave is called, or ctx ends.
func (p *Place) Wait(ctx context.Context) {
	select {
	case <-p.ready:
	case <-ctx.Done():
	}
}

// Leave frees the place. It may be called more than once.
func (p *Place) Leave() {
	l := p.limit
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.Index(l.served, p); i >= 0 {
		l.served, l.lastLeft = slices.Delete(l.served, i, i+1), time.Now()
	} else if i := slices.Index(l.waiting, p); i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
		close(p.ready)
	}
	l.advance()
}

// advance gives places to waiting connections. The caller holds l.mu.
func (l *Limit) advance() {
	if l.timer != nil {
		l.timer.Stop()
	}
	for len(l.waiting) > 0 {
		if len(l.served) >= l.places {
			oldest := l.served[0]
			grace := l.patience/2 - max(time.Since(oldest.began), time.Since(l.lastLeft))
			if left := max(l.patience-time.Since(oldest.arrived), grace); left > 0 {
				l.timer = time.AfterFunc(left, func() {
					l.mu.Lock()
					defer l.mu.Unlock()
					l.advance()
				})
				return
			}
			l.evictOne()
		}
		l.waiting[0].began = time.Now()
		close(l.waiting[0].ready)
		l.served = append(l.served, l.waiting[0])
		l.waiting[0], l.waiting = nil, l.waiting[1:]
	}
}

// evictOne evicts the oldest connection of the host that has the most connections being served.
func (l *Limit) evictOne() {
	places, most := map[string]int{}, 0
	for _, p := range l.served {
		places[p.host]++
		most = max(most, places[p.host])
	}
	i := slices.IndexFunc(l.served, func(p *Place) bool { return places[p.host] == most })
	l.served[i].evict()
	l.served = slices.Delete(l.served, i, i+1)
}
