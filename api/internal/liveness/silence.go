package liveness

import (
	"net"
	"time"
)

// A host that has vanished sends no reset. But the kernel of a running host acknowledges packets, even if the broker is
// paused or reads nothing because of a quota. So only missing acknowledgements end a connection. TCP_USER_TIMEOUT cannot
// do this, because it also ends connections whose peer acknowledges each probe of its full window.

const (
	// maxSilence is how long a peer may send no packet although it owes one.
	maxSilence = 10 * time.Second
	// recheck is the last part of maxSilence. It gives the peer time to answer a packet that has just left.
	recheck = time.Second
)

// keepAlive makes the peer of an idle connection owe packets. Its own limit lies just beyond maxSilence.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 3 * time.Second, Interval: time.Second, Count: 9}

// silence is the kernel's view of a peer.
type silence struct {
	length  time.Duration // since its latest packet
	owesAck bool          // for a probe or a retransmission
}

// CloseWhenSilent returns a connection that ends if its peer's host stops answering. It then calls onSilence, which may be
// nil. On other systems than Linux, this works only while all sent bytes are acknowledged.
func CloseWhenSilent(socket *net.TCPConn, onSilence func()) net.Conn {
	_ = socket.SetKeepAliveConfig(keepAlive) // fails only if the connection has ended
	c := &watchedSocket{socket, limitBackoff(socket)}
	w := silenceWatch{
		read: func() (silence, error) { return silenceOf(socket) },
		end: func() {
			_ = socket.SetLinger(0) // otherwise the kernel delivers the queued requests if the peer returns
			if socket.Close() == nil && onSilence != nil {
				onSilence()
			}
		},
	}
	w.checkAfter(maxSilence-recheck, false)
	return c
}

type watchedSocket struct {
	*net.TCPConn
	restoreBackoff func()
}

// Close leaves a throttling broker the usual time to read the last requests. Linux drops a closed socket as soon as its
// backoff reaches the limit.
func (c *watchedSocket) Close() error {
	c.restoreBackoff()
	return c.TCPConn.Close()
}

// silenceWatch costs a healthy connection one system call every few seconds, and no goroutine.
type silenceWatch struct {
	read func() (silence, error)
	end  func()
}

func (w silenceWatch) checkAfter(delay time.Duration, owedAck bool) {
	time.AfterFunc(delay, func() {
		switch s, err := w.read(); {
		case err != nil: // the connection is closed
		case s.length < maxSilence-recheck:
			w.checkAfter(maxSilence-recheck-s.length, false)
		case s.owesAck && owedAck:
			w.end()
		default:
			w.checkAfter(recheck, s.owesAck)
		}
	})
}
