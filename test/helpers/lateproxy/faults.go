package lateproxy

import (
	"cmp"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
)

// Delay breaks the connection of one request, and delivers the request after some time. It is for random faults.
type Delay struct {
	Keys     []int16                                 // the request has one of these API keys
	Matches  func(clientID string, body []byte) bool // optional; a further condition
	Duration time.Duration
	IsSilent bool // the connection stays open, so the request is only slow

	isSpent atomic.Bool
	key     atomic.Int32
}

// Cancel keeps the Delay from hitting a later request. It reports whether the Delay has already hit one.
func (d *Delay) Cancel() (hasHit bool) { return d.isSpent.Swap(true) }

// Key returns the API key of the request that the Delay has hit.
func (d *Delay) Key() int16 { return int16(d.key.Load()) }

func (d *Delay) matches(request []byte) bool {
	if !slices.Contains(d.Keys, apiKey(request)) {
		return false
	}
	header := kbin.Reader{Src: request[12:]} // after the size, the API key, the version and the correlation id
	clientID := cmp.Or(header.NullableString(), new(string))
	return d.Matches == nil || d.Matches(*clientID, header.Src)
}

// Delay applies d to the next matching request. If several proxies share d, it still hits only one request.
func (p *Proxy) Delay(d *Delay) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delays = append(p.delays, d)
}

// delay returns when a request may be forwarded.
func (p *Proxy) delay(c *connection, request []byte) {
	p.mu.Lock()
	delays := p.delays
	p.mu.Unlock()
	for _, d := range delays {
		if d.matches(request) && !d.isSpent.Swap(true) {
			d.key.Store(int32(apiKey(request)))
			if !d.IsSilent {
				c.client.Close()
			}
			time.Sleep(d.Duration)
			return
		}
	}
}

// Cut closes a connection after it has carried some more bytes, even within a request or response. Any index selects
// one of the open connections. Cut reports whether there is one.
func (p *Proxy) Cut(index int, afterBytes int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.conns) == 0 {
		return false
	}
	left := new(atomic.Int64)
	left.Store(afterBytes)
	p.conns[index%len(p.conns)].untilCut.Store(left)
	return true
}

// write forwards a frame, or the part of it that precedes a cut.
func (c *connection) write(to net.Conn, frame []byte) error {
	if left := c.untilCut.Load(); left != nil {
		if excess := -int(left.Add(-int64(len(frame)))); excess > 0 {
			frame = frame[:max(0, len(frame)-excess)]
			defer c.close()
		}
	}
	_, err := to.Write(frame)
	return err
}

// Block closes all connections, including new ones, until Unblock is called.
func (p *Proxy) Block() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isBlocked = true
	for _, c := range p.conns {
		c.close()
	}
}

// Unblock lets the proxy forward new connections again.
func (p *Proxy) Unblock() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isBlocked = false
}
