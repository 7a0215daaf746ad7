package link

import (
	"context"
	"net"
	"sync"
	"syscall"
	"time"
)

const (
	maxQueue   = 16 << 20
	minBackoff = 20 * time.Millisecond
	maxBackoff = 500 * time.Millisecond
)

// Sender sends messages to one node. It connects when it has a message.
type Sender struct {
	dial          func(context.Context) (net.Conn, error)
	timeout       time.Duration
	queued, retry chan struct{}

	mu    sync.Mutex
	queue []byte
	// idle is the connection's socket while Run has nothing to write, and otherwise nil. It is set only for plain TCP. Send
	// writes to it directly, which saves waking another goroutine.
	idle syscall.RawConn
}

// NewSender returns a Sender. It replaces its connection if the receiver has sent nothing for the duration timeout.
func NewSender(dial func(context.Context) (net.Conn, error), timeout time.Duration) *Sender {
	return &Sender{dial: dial, timeout: max(timeout, 3*keepAlive), queued: make(chan struct{}, 1), retry: make(chan struct{}, 1)}
}

// Send sends or queues a copy of a message. It never waits for the network: it drops the message if the queue is full.
func (s *Sender) Send(message []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queue) > maxQueue {
		return
	}
	s.queue = appendFrame(s.queue, message)
	if s.idle != nil {
		n := tryWrite(s.idle, s.queue)
		if n == len(s.queue) {
			s.queue = reuse(s.queue)
			return
		}
		s.queue, s.idle = s.queue[n:], nil
	}
	wake(s.queued)
}

// Retry ends the back-off after a failed connection.
func (s *Sender) Retry() { wake(s.retry) }

func wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Run connects and writes until the context ends.
func (s *Sender) Run(ctx context.Context) {
	for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
		select {
		case <-ctx.Done():
			return
		case <-s.queued:
		}
		if c, err := s.dial(ctx); err == nil {
			s.serve(ctx, c)
			backoff = minBackoff
		}
		s.mu.Lock()
		s.queue, s.idle = nil, nil // drop the queue, because it may begin in the middle of a frame
		s.mu.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-s.retry:
		case <-time.After(backoff):
		}
	}
}

// serve writes to a connection until it fails.
func (s *Sender) serve(ctx context.Context, c net.Conn) {
	defer context.AfterFunc(ctx, func() { c.Close() })()
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		s.closeWhenSilent(c)
	}()
	var socket syscall.RawConn
	if tcp, ok := c.(syscall.Conn); ok {
		socket, _ = tcp.SyscallConn()
	}
	var frames []byte
	for {
		s.mu.Lock()
		frames, s.queue = s.queue, reuse(frames)
		if len(frames) == 0 {
			s.idle = socket
		}
		s.mu.Unlock()
		if len(frames) == 0 {
			select {
			case <-closed:
				return
			case <-s.queued:
			}
		} else if _, err := c.Write(frames); err != nil {
			c.Close()
			<-closed
			return
		}
	}
}

func (s *Sender) closeWhenSilent(c net.Conn) {
	defer c.Close()
	buf := make([]byte, 64)
	for c.SetReadDeadline(time.Now().Add(s.timeout)) == nil {
		if _, err := c.Read(buf); err != nil {
			return
		}
	}
}
