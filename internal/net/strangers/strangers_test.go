package strangers

import (
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, start := NewLimit(3, time.Second), time.Now()
		var evicted []int
		enter := func(host byte, port int) *Place {
			return l.Enter(&net.TCPAddr{IP: net.IP{127, 0, 0, host}, Port: port}, func() { evicted = append(evicted, port) })
		}
		check := func(p *Place, waited time.Duration, want ...int) {
			t.Helper()
			p.Wait(t.Context())
			if time.Since(start) != waited || !slices.Equal(evicted, want) {
				t.Errorf("after %s: evicted %v, want %v", time.Since(start), evicted, want)
			}
		}
		enter(1, 1)
		enter(2, 2)
		finished, gone, next := enter(2, 3), enter(2, 4), enter(2, 5)
		gone.Leave()
		finished.Leave()
		finished.Leave()
		check(gone, 0)
		check(next, 0)
		check(enter(3, 6), time.Second, 2)
		check(enter(3, 7), time.Second, 2, 1)
	})
}

// After a failover all clients connect at once, and their queue takes longer than the patience.
func TestLongQueueLosesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewLimit(4, time.Second)
		var clients sync.WaitGroup
		for port := range 100 {
			p := l.Enter(&net.TCPAddr{Port: port}, func() { t.Errorf("client %d was evicted", port) })
			clients.Go(func() {
				p.Wait(t.Context())
				time.Sleep(100 * time.Millisecond)
				p.Leave()
			})
		}
		clients.Wait()
	})
}
