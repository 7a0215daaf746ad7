package upstream

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/kcoord/kcoord/internal/wait"
)

const (
	// pingAfter is how long a connection may be idle before KeepOpen sends a ping on it. Brokers close idle connections.
	pingAfter = 5 * time.Second
	// keepInterval is how often KeepOpen looks for closed and idle links.
	keepInterval = time.Second
)

// KeepOpen opens the connections for markers and producer ids before they are needed, and keeps them from becoming idle. So they
// are already open when a broker reaches its limit of connections. Call stop before m and p are closed.
func (b *Broker) KeepOpen(m *Markers, p *ProducerIDs) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	// Each link has its own goroutine, so that a broker that hangs does not delay the others.
	keep := func(mu *sync.Mutex, l *link, ping func() error) {
		running.Go(func() {
			everyInterval(ctx, func() {
				if !mu.TryLock() {
					return // the link is in use
				}
				defer mu.Unlock()
				if l.nc == nil || time.Since(l.usedAt) >= pingAfter {
					_ = ping() // the next interval tries again, and the users of the link report failures
				}
			})
		})
	}
	// The ping is a Metadata request. If the link leads to another sidecar, that sidecar forwards the request. So the ping also
	// keeps the connection between that sidecar and its broker open.
	ping := func(l *link) error {
		_, err := l.metadata(ctx, []string{}, nil)
		return err
	}
	running.Go(func() {
		if b.await(ctx, b.ready) != nil {
			return
		}
		keep(&p.mu, p.l, func() error { return ping(p.l) })
		keep(&m.routing, m.routes, func() error {
			_, err := m.metadata(ctx, []string{})
			return err
		})
		var kept []int32
		everyInterval(ctx, func() {
			for _, id := range m.liveNodes() {
				if slices.Contains(kept, id) {
					continue
				}
				kept = append(kept, id)
				n := m.node(id)
				keep(&n.mu, n.l, func() error {
					if !slices.Contains(m.liveNodes(), id) {
						return nil
					}
					return ping(n.l)
				})
			}
		})
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// Missed returns the sorted ids of the brokers that are running, but that the latest connection attempt did not reach. KeepOpen
// keeps the result current.
func (m *Markers) Missed() (ids []int32) {
	for _, id := range m.liveNodes() {
		if m.node(id).l.cannotConnect.Load() {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// everyInterval calls f now, and then after each keepInterval until the context ends.
func everyInterval(ctx context.Context, f func()) {
	for {
		f()
		if wait.Sleep(ctx, keepInterval) != nil {
			return
		}
	}
}
