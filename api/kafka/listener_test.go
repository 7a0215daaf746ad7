package kafka

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/binary"
	"math/rand/v2"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
)

// TestMutualTLS forwards frames of many sizes between two TLS connections. The broker echoes them.
func TestMutualTLS(t *testing.T) {
	ca := ssltest.NewCA(t, "ca")
	server, alice := ssltest.Open(t, ca.Settings(t, "server")), ssltest.Open(t, ca.Settings(t, "alice"))
	dial := func(ctx context.Context, _ int32, client *x509.Certificate) (net.Conn, error) {
		if name := ssl.Principal(client); name != "User:CN=alice" {
			t.Errorf("connecting for %s", name)
		}
		near, far := net.Pipe()
		go echoWithTLS(ctx, server, far)
		return alice.Connect(ctx, near, "127.0.0.1:1")
	}
	s := newListenerServer(t, &Listener{TLS: server, Dial: dial}, replyOK)

	plain := s.client()
	plain.send(4, heartbeatOf("g"))
	s.log.await(t, "use the same security protocol on both sides")
	if s.coordinator.count() > 0 {
		t.Error("a client without TLS was served")
	}

	c := s.client()
	var err error
	if c.nc, err = alice.Connect(t.Context(), c.nc, s.addr); err != nil {
		t.Fatal(err)
	}
	for _, size := range []int{0, 300, 16 << 10, 50_000, 70_000, 2 << 20} {
		padding := make([]byte, size)
		rand.NewChaCha8([32]byte{}).Read(padding)
		request := append(frame(1, &kmsg.FetchRequest{Version: 4}), padding...)
		binary.BigEndian.PutUint32(request, uint32(len(request)-4))
		c.nc.Write(request)
		if _, echo, err := c.raw(); err != nil || !bytes.Equal(echo, request[4:]) {
			t.Fatalf("%d bytes: got %d other bytes, %v", size, len(echo), err)
		}
		c.isServed()
	}
}

func echoWithTLS(ctx context.Context, stores *ssl.Stores, socket net.Conn) {
	nc, err := stores.Accept(ctx, socket)
	for err == nil {
		var request []byte
		if request, err = readFrame(nc); err == nil {
			_, err = nc.Write(answerTo(request, request))
		}
	}
}

func TestPeerOnListener(t *testing.T) {
	first, second := proxy.Address{Port: 1}, proxy.Address{Port: 2}
	peer := Peer{Address: first, Listeners: map[string]proxy.Address{"A": first, "B": second}}
	if p, ok := peer.on(&Listener{Name: "B"}); !ok || p.Address != second {
		t.Errorf("second listener: %v, %t", p.Address, ok)
	}
	if p, ok := peer.on(&Listener{Name: "C"}); ok {
		t.Errorf("a listener that the peer lacks has the address %v", p.Address)
	}
	if p, ok := (Peer{Address: first}).on(&Listener{Name: "C"}); !ok || p.Address != first {
		t.Errorf("older release: %v, %t", p.Address, ok)
	}
}
