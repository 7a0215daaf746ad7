package kafka

import (
	"context"
	"crypto/x509"
	"encoding/binary"
	"io"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"github.com/kcoord/kcoord/internal/net/recvbuf"
	"github.com/kcoord/kcoord/internal/net/splice"
)

// TestStalledClientTakesLittleFromBroker counts the bytes that disappear into the client's socket at kcoord. All other
// buffers have a fixed size. A slow machine only makes that number smaller.
func TestStalledClientTakesLittleFromBroker(t *testing.T) {
	const size, earlier, allowed = 16 << 20, 4, 3 << 20
	const fixedBuffer = 200 << 10 // Linux doubles it
	broker, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	taken := make(chan int, 1)
	go func() {
		defer close(taken)
		nc, err := broker.Accept()
		if err != nil {
			return
		}
		defer nc.Close()
		nc.(*net.TCPConn).SetWriteBuffer(fixedBuffer)
		body := make([]byte, size)
		for i := range earlier + 1 {
			request, err := readFrame(nc)
			if err != nil {
				return
			}
			nc.Write(append(binary.BigEndian.AppendUint32(nil, 4+size), request[4:8]...))
			if i == earlier {
				nc.SetWriteDeadline(time.Now().Add(300 * time.Millisecond))
			}
			if n, _ := nc.Write(body); i == earlier {
				taken <- n
			}
		}
	}()
	clients, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := newListenerServer(t, &Listener{}, replyOK)
	s.addr = clients.Addr().String()
	go s.srv.Serve(clients, &Listener{Dial: func(ctx context.Context, _ int32, _ *x509.Certificate) (net.Conn, error) {
		nc, err := new(net.Dialer).DialContext(ctx, "tcp", broker.Addr().String())
		if err != nil {
			return nil, err
		}
		return struct{ net.Conn }{nc}, nc.(*net.TCPConn).SetReadBuffer(fixedBuffer) // the struct prevents splices, as TLS does
	}})

	c := s.client()
	defer c.nc.Close()
	if err := c.nc.(*net.TCPConn).SetReadBuffer(fixedBuffer); err != nil {
		t.Fatal(err)
	}
	c.nc.SetReadDeadline(time.Now().Add(patience))
	for range earlier { // the kernel enlarges the buffers of a busy connection
		c.send(4, &kmsg.FetchRequest{})
		if _, err := io.CopyN(io.Discard, c.nc, 8+size); err != nil {
			t.Fatal(err)
		}
	}
	c.send(4, &kmsg.FetchRequest{})
	if n, ok := <-taken; !ok || n > allowed {
		t.Errorf("the broker has sent %d KiB (%t), want at most %d", n>>10, ok, allowed>>10)
	}
}

// bufferServer is a sidecar whose sockets to the broker begin with a large receive buffer, as if Linux had enlarged it.
type bufferServer struct {
	*fetchServer
	dialed chan *net.TCPConn
}

// largeBuffer is the most that the default net.core.rmem_max of older kernels allows.
const largeBuffer = 416 << 10

// newBufferServer returns a server whose budget has room for so many large buffers.
func newBufferServer(t *testing.T, room int64) *bufferServer {
	s := &bufferServer{&fetchServer{body: make([]byte, 2<<20)}, make(chan *net.TCPConn, 1)}
	broker, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { broker.Close() })
	go func() {
		for nc, err := broker.Accept(); err == nil; nc, err = broker.Accept() {
			go s.answer(nc)
		}
	}()
	dial := func(ctx context.Context, _ int32, _ *x509.Certificate) (net.Conn, error) {
		nc, err := new(net.Dialer).DialContext(ctx, "tcp", broker.Addr().String())
		if err != nil {
			return nil, err
		}
		s.dialed <- nc.(*net.TCPConn)
		return nc, nc.(*net.TCPConn).SetReadBuffer(largeBuffer / 2)
	}
	s.testServer = newListenerServer(t, &Listener{Dial: dial}, replyOK, asSidecar, func(o *Options) { o.ReceiveBufferBytes = room * (largeBuffer - recvbuf.Base) })
	return s
}

// stall returns a client that has stopped in the middle of a fetch, and the size of the receive buffer that keeps the rest.
func (s *bufferServer) stall(clientID string) (_ *client, size int) {
	c := s.client()
	c.nc.SetReadDeadline(time.Now().Add(patience))
	c.sendAs(clientID, 4, &kmsg.FetchRequest{})
	if _, err := io.CopyN(io.Discard, c.nc, stallAfter); err != nil {
		s.t.Fatal(err)
	}
	raw, err := (<-s.dialed).SyscallConn()
	if err != nil {
		s.t.Fatal(err)
	}
	raw.Control(func(fd uintptr) { size, _ = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF) })
	return c, size
}

const stallAfter = 64 << 10

func TestReceiveBuffersHaveABudget(t *testing.T) {
	const room = 3
	defer splice.Limit(splice.MaxPipes)
	for _, pipes := range []int{splice.MaxPipes, 0} {
		splice.Limit(pipes)
		s := newBufferServer(t, room)
		var stalled []*client
		for i := range room + 2 {
			want := recvbuf.Base
			if i < room {
				want = largeBuffer
			}
			c, size := s.stall("consumer")
			stalled = append(stalled, c)
			if size != want {
				t.Errorf("%d pipes: the buffer of client %d has %d bytes, want %d", pipes, i, size, want)
			}
		}
		if _, size := s.stall(fetcherID); size != largeBuffer {
			t.Errorf("%d pipes: the buffer of a follower has %d bytes, want %d", pipes, size, largeBuffer)
		}

		for _, c := range stalled {
			if _, err := io.CopyN(io.Discard, c.nc, int64(8+len(s.body)-stallAfter)); err != nil {
				t.Fatal(err)
			}
			s.fetchWhole(c)
			c.nc.Close()
		}
		for began := time.Now(); len(s.srv.connections()) > 1; time.Sleep(time.Millisecond) {
			if time.Since(began) > patience {
				t.Fatal("the connections stay open")
			}
		}
		if _, size := s.stall("consumer"); size != largeBuffer {
			t.Errorf("%d pipes: after the others have left, a buffer has %d bytes, want %d", pipes, size, largeBuffer)
		}
	}
}
