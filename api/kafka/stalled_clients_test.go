package kafka

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"runtime"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/net/bulk"
	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
)

// stalledClientBytes is the heap that docs/reference/limits.md allows for a client that does not read.
const stalledClientBytes = 100 << 10

// socketBuffer keeps thousands of full sockets from using up the machine's memory for TCP.
const socketBuffer = 32 << 10

// TestStalledTLSClients lets clients stop in the middle of a large fetch. Others must still be served.
func TestStalledTLSClients(t *testing.T) {
	const count, limit = 1000, 16 << 20 // the limit is that of a node with 256 MiB
	bulk.Limit(limit)
	defer bulk.Limit(bulk.MaxBytes)
	s := newFetchServer(t)
	before := liveHeap()

	var stalled []net.Conn
	for range count {
		c, socket := s.connect()
		c.send(4, &kmsg.FetchRequest{})
		if _, err := io.CopyN(io.Discard, c.nc, socketBuffer); err != nil {
			t.Fatal(err)
		}
		stalled = append(stalled, socket) // without the client's own buffers for TLS
	}
	awaitLent(t, limit)
	other, _ := s.connect()
	other.isServed()
	s.fetchWhole(other)
	used := liveHeap() - before
	t.Logf("%d clients occupy %d MiB", count, used>>20)
	if allowed := int64(limit + count*stalledClientBytes); used > allowed {
		t.Errorf("want at most %d MiB", allowed>>20)
	}

	for _, socket := range stalled {
		socket.Close()
	}
	awaitLent(t, 0)
	s.fetchWhole(other)
	awaitLent(t, 0) // the connection is idle
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // empties the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func awaitLent(t *testing.T, want int64) {
	t.Helper()
	for began := time.Now(); bulk.Lent() != want; time.Sleep(time.Millisecond) {
		if time.Since(began) > patience {
			t.Fatalf("%d bytes of large buffers are in use, want %d", bulk.Lent(), want)
		}
	}
}

// fetchServer has a listener with TLS. Its broker has none, and answers each request with the same body.
type fetchServer struct {
	*testServer
	stores *ssl.Stores
	body   []byte
}

func newFetchServer(t *testing.T) *fetchServer {
	s := &fetchServer{stores: ssltest.Open(t, ssltest.NewCA(t, "ca").Settings(t, "server")), body: make([]byte, 2<<20)}
	rand.NewChaCha8([32]byte{}).Read(s.body)
	broker := listenWithSmallBuffers(t)
	go func() {
		for nc, err := broker.Accept(); err == nil; nc, err = broker.Accept() {
			go s.answer(nc)
		}
	}()
	dial := func(ctx context.Context, _ int32, _ *x509.Certificate) (net.Conn, error) {
		return withSmallBuffers(new(net.Dialer).DialContext(ctx, "tcp", broker.Addr().String()))
	}
	s.testServer = newListenerServer(t, &Listener{}, replyOK)
	clients := listenWithSmallBuffers(t)
	s.addr = clients.Addr().String()
	go s.srv.Serve(clients, &Listener{TLS: s.stores, Dial: dial})
	return s
}

type smallListener struct{ net.Listener }

func (l smallListener) Accept() (net.Conn, error) { return withSmallBuffers(l.Listener.Accept()) }

func listenWithSmallBuffers(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return smallListener{l}
}

func withSmallBuffers(nc net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	socket := nc.(*net.TCPConn)
	return socket, errors.Join(socket.SetReadBuffer(socketBuffer), socket.SetWriteBuffer(socketBuffer))
}

func (s *fetchServer) answer(nc net.Conn) {
	defer nc.Close()
	size := binary.BigEndian.AppendUint32(nil, uint32(4+len(s.body)))
	for request, err := readFrame(nc); err == nil; request, err = readFrame(nc) {
		(&net.Buffers{size, request[4:8], s.body}).WriteTo(nc) // after an error, the next read fails too
	}
}

// connect returns a client and its socket.
func (s *fetchServer) connect() (*client, net.Conn) {
	c := s.client()
	socket, err := withSmallBuffers(c.nc, nil)
	if err == nil {
		c.nc, err = s.stores.Connect(s.t.Context(), socket, s.addr)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return c, socket
}

func (s *fetchServer) fetchWhole(c *client) {
	s.t.Helper()
	c.send(4, &kmsg.FetchRequest{})
	if _, body, err := c.raw(); err != nil || !bytes.Equal(body, s.body) {
		s.t.Fatalf("got %d other bytes, %v", len(body), err)
	}
}
