package clustertest

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Call is a request that has arrived on a connection.
type Call struct {
	Request  kmsg.Request
	ClientID string
	Frame    []byte // the request with its header, but without its length

	correlationID int32
	nc            net.Conn
}

// Serve passes each request of a connection to answer, until that returns false or the connection ends. Then it closes
// the connection. It returns an error only if a request is malformed.
func Serve(nc net.Conn, answer func(Call) (keepsOpen bool)) error {
	defer nc.Close()
	for frame, err := ReadFrame(nc); err == nil; frame, err = ReadFrame(nc) {
		call, err := Decode(frame)
		if err != nil {
			return err
		}
		call.nc = nc
		if !answer(call) {
			break
		}
	}
	return nil
}

// ReadFrame reads a request or a response, and returns it without its length.
func ReadFrame(r io.Reader) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return nil, err
	}
	frame := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err := io.ReadFull(r, frame)
	return frame, err
}

// Decode decodes a request from ReadFrame. The call has no connection, so it cannot reply.
func Decode(frame []byte) (Call, error) {
	r := kbin.Reader{Src: frame}
	key, version := r.Int16(), r.Int16()
	call := Call{Request: kmsg.RequestForKey(key), Frame: frame, correlationID: r.Int32()}
	if call.Request == nil {
		return call, fmt.Errorf("unknown API %d", key)
	}
	if id := r.NullableString(); id != nil {
		call.ClientID = *id
	}
	call.Request.SetVersion(version)
	if call.Request.IsFlexible() {
		kmsg.SkipTags(&r)
	}
	if err := call.Request.ReadFrom(r.Src); err != nil {
		return call, fmt.Errorf("%s v%d: %w", kmsg.NameForKey(key), version, err)
	}
	return call, nil
}

// Encode returns the bytes of a response that follow the correlation id.
func Encode(resp kmsg.Response) []byte {
	var tags []byte
	if resp.IsFlexible() && resp.Key() != kmsg.ApiVersions.Int16() { // the header of ApiVersions never has tags
		tags = []byte{0}
	}
	return resp.AppendTo(tags)
}

// Reply sends resp, encoded in the version that is set in resp. It reports whether the connection is still open.
func (c Call) Reply(resp kmsg.Response) bool { return c.ReplyBytes(Encode(resp)) }

// ReplyBytes is like Reply, but takes the bytes that follow the correlation id.
func (c Call) ReplyBytes(body []byte) bool {
	header := kbin.AppendInt32(kbin.AppendInt32(nil, int32(len(body)+4)), c.correlationID)
	_, err := c.nc.Write(append(header, body...))
	return err == nil
}

// Socket is the port of a fake broker on 127.0.0.1.
type Socket struct {
	listener  net.Listener
	accepting sync.WaitGroup

	mu    sync.Mutex
	conns []net.Conn
}

// Listen opens a free port until the end of the test, and runs serve in a goroutine for each connection. It leaves the
// connections open, so that goleak finds those that kcoord has not closed.
func Listen(t testing.TB, serve func(net.Conn)) *Socket {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &Socket{listener: l}
	t.Cleanup(s.stopAccepting)
	s.accepting.Go(func() {
		for nc, err := l.Accept(); err == nil; nc, err = l.Accept() {
			s.mu.Lock()
			s.conns = append(s.conns, nc)
			s.mu.Unlock()
			go serve(nc)
		}
	})
	return s
}

// Addr returns the address of the port.
func (s *Socket) Addr() *net.TCPAddr { return s.listener.Addr().(*net.TCPAddr) }

// HangUp closes the open connections. As soon as one breaks, kcoord opens a new connection to check the broker. HangUp holds the
// lock throughout, so that it does not close that new connection too, which would make the broker look dead.
func (s *Socket) HangUp() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, nc := range s.conns {
		nc.Close()
	}
	s.conns = nil
}

// Close closes the port and its connections.
func (s *Socket) Close() {
	s.stopAccepting()
	s.HangUp()
}

func (s *Socket) stopAccepting() {
	s.listener.Close()
	s.accepting.Wait() // otherwise HangUp could miss a connection that was just accepted
}
