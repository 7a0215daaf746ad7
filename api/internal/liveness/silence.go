// Package liveness ends connections whose peer's host has vanished.
package liveness

import (
	"net"
	"sync/atomic"
	"time"
)

// A host that has vanished sends no reset. But the kernel of a running host acknowledges packets, even if the broker is paused or
// reads nothing because of a quota. So this package closes a connection only if acknowledgements are missing. TCP_USER_TIMEOUT is
// no substitute: it also ends a connection whose peer has a full receive window, although that peer acknowledges each probe.

const (
	// maxSilence is how long a peer may stay silent while an acknowledgement is due.
	maxSilence = 10 * time.Second
	// recheck is the time between the last two checks before a silent connection is closed. This pause lets the peer acknowledge
	// a packet that was sent just before the first of these checks. It counts toward maxSilence.
	recheck = time.Second
	// suspicion is how long the peer may be silent before kcoord also probes the Kafka client that uses this connection. It is
	// three seconds less than maxSilence. That leaves time for three probes, because a single probe may be lost.
	suspicion = maxSilence - 3*time.Second
)

// keepAlive sends probes on an idle connection, so that a live peer is never silent for long.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 3 * time.Second, Interval: time.Second, Count: maxProbes}

// silence is the kernel's view of a peer.
type silence struct {
	length   time.Duration // the time since the peer's latest packet
	isAckDue bool          // the peer has yet to acknowledge a probe or a retransmission
}

// CloseWhenSilent returns a connection that closes itself if its peer's host stops answering, and then calls onSilence. On
// systems other than Linux, it detects the silence only if no sent bytes are waiting for an acknowledgement.
func CloseWhenSilent(socket *net.TCPConn, onSilence func()) net.Conn {
	_ = socket.SetKeepAliveConfig(keepAlive) // fails only if the connection has ended
	c := &watchedSocket{TCPConn: socket, restoreBackoff: limitBackoff(socket)}
	c.watch = &silenceWatch{
		probeClient:  c.probeClient,
		isClientAway: c.isClientAway,
		read:         func() (silence, error) { return silenceOf(socket) },
		end: func() {
			_ = socket.SetLinger(0) // otherwise the kernel delivers the queued requests if the peer returns
			if socket.Close() == nil {
				onSilence()
			}
		},
	}
	c.watch.checkAfter(suspicion, false)
	return c
}

// watchedSocket exposes all methods of its socket, so that a write of several buffers still takes one system call.
type watchedSocket struct {
	*net.TCPConn
	User
	watch          *silenceWatch
	restoreBackoff func()
}

// Socket lets a wire.Reader splice and make raw system calls.
func (c *watchedSocket) Socket() *net.TCPConn { return c.TCPConn }

// Close ends the watch, and closes the socket.
func (c *watchedSocket) Close() error {
	c.watch.timer.Load().Stop()
	c.client.Store(nil) // the runtime may keep a stopped timer until it is due, and the timer refers to c

	// Linux drops a closed socket as soon as the pause between its retransmissions reaches a maximum. CloseWhenSilent has lowered
	// that maximum, so restore it. Otherwise a throttling broker would have less time to read the last requests.
	c.restoreBackoff()
	return c.TCPConn.Close()
}

// silenceWatch detects that the peer of a connection has gone silent. For a healthy connection, it takes one system call every
// few seconds, and no goroutine.
type silenceWatch struct {
	read         func() (silence, error)
	probeClient  func(isOn bool)
	isClientAway func() bool
	end          func()
	timer        atomic.Pointer[time.Timer] // runs the next check
}

func (w *silenceWatch) after(delay time.Duration, check func()) {
	w.timer.Store(time.AfterFunc(delay, check))
}

func (w *silenceWatch) checkAfter(delay time.Duration, wasAckDue bool) {
	w.after(delay, func() {
		switch s, err := w.read(); {
		case err != nil: // the connection is closed
		case s.length < suspicion:
			w.probeClient(false)
			w.checkAfter(suspicion-s.length, false)
		case s.length < maxSilence-recheck:
			w.probeClient(true)
			w.checkAfter(maxSilence-recheck-s.length, false)
		case !s.isAckDue || !wasAckDue:
			w.probeClient(true)
			w.checkAfter(recheck, s.isAckDue)
		case w.isClientAway():
			w.awaitClient()
		default:
			w.end()
		}
	})
}

// awaitClient keeps the connection to a silent broker open as long as the Kafka client that uses it is unreachable too. Once the
// client is back, the broker gets another maxSilence to answer.
func (w *silenceWatch) awaitClient() {
	if w.isClientAway() {
		w.after(recheck, w.awaitClient)
		return
	}
	w.checkAfter(maxSilence-recheck, false)
}
