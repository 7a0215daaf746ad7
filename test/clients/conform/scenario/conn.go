package scenario

import (
	"encoding/binary"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

// formatter has the client id that the transcripts contain.
var formatter = kmsg.NewRequestFormatter(kmsg.FormatterClientID("conform"))

// Conn is a named connection. It can have several requests in flight.
type Conn struct {
	r      *Run
	name   string
	raw    *rawclient.Conn
	closed chan struct{} // is closed after the last response
	nextID int32

	mu       sync.Mutex
	inFlight map[int32]*Future // by correlation id
}

// Conn returns the connection with a name. The first call opens it.
func (r *Run) Conn(name string) *Conn { return r.ConnTo(name, r.target.Address) }

// ConnTo is like Conn, for another address than the target's.
func (r *Run) ConnTo(name, address string) *Conn {
	if c := r.conns[name]; c != nil {
		return c
	}
	c := &Conn{r: r, name: name, raw: r.dial(address), closed: make(chan struct{}), inFlight: map[int32]*Future{}}
	r.conns[name] = c
	go c.read()
	return c
}

// dial opens a connection that does not appear in the transcript.
func (r *Run) dial(address string) *rawclient.Conn {
	raw, err := rawclient.Dial(address)
	r.check(err)
	return raw
}

// Close closes the connection without waiting for responses.
func (c *Conn) Close() {
	c.raw.Close()
	delete(c.r.conns, c.name)
}

// reopen returns the connection of the same name after a restart.
func (c *Conn) reopen() *Conn { return c.r.Conn(c.name) }

func (c *Conn) read() {
	defer close(c.closed)
	for {
		frame, err := rawclient.ReadResponse(c.raw.In)
		if err != nil || len(frame) < 4 {
			return
		}
		id := int32(binary.BigEndian.Uint32(frame))
		c.mu.Lock()
		f := c.inFlight[id]
		delete(c.inFlight, id)
		c.mu.Unlock()
		if f != nil {
			f.frame = frame
			close(f.answered)
		}
	}
}

// AwaitClose waits for the server to close the connection, and notes the outcome.
func (c *Conn) AwaitClose() {
	select {
	case <-c.closed:
		c.r.log("< " + c.name + ": closed")
	case <-time.After(patience):
		c.r.log("< " + c.name + ": still open")
	}
}

// Future is a request in flight.
type Future struct {
	c        *Conn
	req      kmsg.Request
	version  int16
	title    string // such as "JoinGroup v9"
	answered chan struct{}
	frame    []byte // valid once answered is closed
}

// Send sends a request without waiting for its response.
func (c *Conn) Send(version int16, req kmsg.Request) *Future {
	req.SetVersion(version)
	f := &Future{c: c, req: req, version: version, answered: make(chan struct{})}
	f.title = fmt.Sprintf("%s v%d", strings.TrimSuffix(reflect.TypeOf(req).Elem().Name(), "Request"), version)
	c.nextID++
	c.mu.Lock()
	c.inFlight[c.nextID] = f
	c.mu.Unlock()
	c.r.logMessage(">", f, req)
	// After an error, the wait for the response reports the closed connection.
	_ = c.raw.SetWriteDeadline(time.Now().Add(startPatience))
	_, _ = c.raw.Write(formatter.AppendRequest(nil, req, c.nextID))
	return f
}

func (r *Run) logMessage(direction string, f *Future, message any) {
	if !r.quiet { // formatting is slow
		r.log(fmt.Sprintf("%s %s: %s %s", direction, f.c.name, f.title, r.show(message)))
	}
}

// endsWithin reports whether the response arrives or the connection closes in time.
func (f *Future) endsWithin(d time.Duration) bool {
	select {
	case <-f.answered:
	case <-f.c.closed:
	case <-time.After(d):
		return false
	}
	return true
}

// NotePending notes whether the request is still in flight after some time.
func (f *Future) NotePending(d time.Duration) {
	state := "pending"
	if f.endsWithin(d) {
		state = "answered"
	}
	f.c.r.Note("%s: %s %s", f.c.name, f.title, state)
}

// awaitFrame returns the bytes of the response, or nil if the connection closed.
func (f *Future) awaitFrame() []byte {
	if !f.endsWithin(startPatience) {
		f.c.r.Fail("%s: no response within %s", f.title, startPatience)
	}
	if f.frame == nil {
		f.c.r.log(fmt.Sprintf("< %s: %s closed", f.c.name, f.title))
	}
	return f.frame
}

// response is like awaitFrame, but decodes the response.
func (f *Future) response() kmsg.Response {
	frame := f.awaitFrame()
	if frame == nil {
		return nil
	}
	resp := f.req.ResponseKind()
	if err := rawclient.Parse(frame, f.version, resp); err != nil {
		f.c.r.Fail("%s: the response does not parse: %v", f.title, err)
	}
	if resp.IsFlexible() && resp.Key() != kmsg.ApiVersions.Int16() && frame[4] != 0 {
		f.c.r.Fail("%s: the response header has tags", f.title)
	}
	return resp
}

// finalResponse is like response, but repeats an InitProducerId that finds the broker between two blocks of producer
// ids. That can happen to any such request, and producers repeat it too.
func (f *Future) finalResponse() (resp kmsg.Response) {
	isFinal := func() bool {
		init, ok := resp.(*kmsg.InitProducerIDResponse)
		return !ok || init.ErrorCode != kerr.CoordinatorLoadInProgress.Code
	}
	resp = f.response()
	if !isFinal() {
		f.c.r.Quiet(func() {
			f.c.r.UntilStarted("the broker has new producer ids", func() bool {
				resp = f.c.Send(f.version, f.req).response()
				return isFinal()
			})
		})
	}
	return resp
}

// Wait waits for a response and writes it to the transcript.
func Wait[T kmsg.Response](f *Future) T { return WaitAnd(f, func(T) {}) }

// WaitAnd is like Wait, but first calls prepare, which can label values or remove them from the response.
func WaitAnd[T kmsg.Response](f *Future, prepare func(T)) T {
	resp, ok := f.finalResponse().(T)
	if !ok {
		f.c.r.Fail("%s: the connection closed", f.title)
	}
	prepare(resp)
	f.c.r.logMessage("<", f, resp)
	return resp
}

// Do sends a request and waits for its response.
func Do[T kmsg.Response](c *Conn, version int16, req kmsg.Request) T {
	return Wait[T](c.Send(version, req))
}

// summarize shows a summary instead of the request that send makes. It suits requests whose values depend on the
// server, such as member epochs.
func (c *Conn) summarize(summary string, send func() kmsg.Response) {
	var resp kmsg.Response
	c.r.log("> " + c.name + ": " + summary)
	c.r.Quiet(func() { resp = send() })
	c.r.log("< " + c.name + ": " + c.r.show(resp))
}

// nullIfEmpty returns the value for a nullable string field.
func nullIfEmpty(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
