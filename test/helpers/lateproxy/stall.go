package lateproxy

import (
	"sync"
	"time"
)

// Stall holds back all requests of one API. Their connections stay open, as if the server were slow.
type Stall struct {
	p        *Proxy
	key      int16
	holding  sync.Once
	held     chan struct{}
	ended    chan struct{}
	delivers bool // set before ended is closed
}

// Stall holds back the requests with this API key until Release or Discard is called. A proxy has one Stall at a time.
func (p *Proxy) Stall(key int16) *Stall {
	s := &Stall{p: p, key: key, held: make(chan struct{}), ended: make(chan struct{})}
	p.stall.Store(s)
	p.t.Cleanup(s.Discard)
	return s
}

// Held waits until the proxy holds a request back.
func (s *Stall) Held() {
	s.p.t.Helper()
	select {
	case <-s.held:
	case <-time.After(patience):
		s.p.t.Fatalf("no request of API %d was sent", s.key)
	}
}

// Release ends the stall, and delivers its requests.
func (s *Stall) Release() { s.end(true) }

// Discard ends the stall, drops its requests and closes their connections.
func (s *Stall) Discard() { s.end(false) }

func (s *Stall) end(delivers bool) {
	if s.p.stall.CompareAndSwap(s, nil) {
		s.delivers = delivers
		close(s.ended)
	}
}

// passes waits while a request is stalled, and reports whether it must be forwarded.
func (p *Proxy) passes(request []byte) bool {
	s := p.stall.Load()
	if s == nil || s.key != apiKey(request) {
		return true
	}
	s.holding.Do(func() { close(s.held) })
	<-s.ended
	return s.delivers
}
