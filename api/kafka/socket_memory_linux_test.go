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
