// Package liveness finds out whether a broker or its host still answers, using a connection that is already open.
//
// Bytes that arrive prove nothing about a broker, because they may have waited in a buffer.
// Only the response to a new request does.
package liveness

import (
	"encoding/binary"
	"net"
	"sync/atomic"
	"time"
)

// Witness watches single requests of one connection. It is safe for concurrent use.
type Witness struct {
	// OnAnswer is called with the time at which an answered request was sent. Set it before the first use.
	OnAnswer func(sent time.Time)

	ping    atomic.Pointer[func()]
	client  atomic.Pointer[client]
	isAsked atomic.Bool
	watched atomic.Pointer[request]
}

type request struct {
	correlationID int32
	sent          time.Time
}

func (w *Witness) self() *Witness { return w }

// Of returns the witness that a connection embeds. If it has none, the result ignores all answers.
func Of(nc net.Conn) *Witness {
	if c, ok := nc.(interface{ self() *Witness }); ok {
		return c.self()
	}
	return &Witness{OnAnswer: func(time.Time) {}}
}

// SetPing sets the function that sends a request if the connection is idle.
func (w *Witness) SetPing(ping func()) { w.ping.Store(&ping) }

// Ask makes the witness watch the next request. It does not wait.
func (w *Witness) Ask() {
	w.isAsked.Store(true)
	if ping := w.ping.Load(); ping != nil {
		go (*ping)()
	}
}

// PingIfAsked sends the ping that Ask could not send on a busy connection. Call it before a long poll, whose response
// would look like that of a slow broker.
func (w *Witness) PingIfAsked() {
	if ping := w.ping.Load(); ping != nil && w.isAsked.Load() {
		(*ping)()
	}
}

// Sending must be called with the first eight bytes of a request's header before it is sent.
func (w *Witness) Sending(head []byte) {
	if len(head) >= 8 && w.isAsked.CompareAndSwap(true, false) {
		w.watched.Store(&request{int32(binary.BigEndian.Uint32(head[4:])), time.Now()})
	}
}

// Received must be called when a response begins.
func (w *Witness) Received(correlationID int32) {
	if r := w.watched.Load(); r != nil && r.correlationID == correlationID && w.watched.CompareAndSwap(r, nil) {
		w.OnAnswer(r.sent)
	}
}
