package upstream

import (
	"io"
	"net"
	"testing"

	"github.com/kcoord/kcoord/api/internal/liveness"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
	"github.com/kcoord/kcoord/internal/net/tcptest"
)

func TestSocketBelowTLS(t *testing.T) {
	stores := ssltest.Open(t, ssltest.NewCA(t, "ca").Settings(t, "broker"))
	near, far := tcptest.Pair(t)
	go stores.Accept(t.Context(), far)
	secured, err := Handshake(stores.Connect).run(t.Context(), liveness.CloseWhenSilent(near, func() {}), "127.0.0.1:9092")
	if err != nil {
		t.Fatal(err)
	}
	defer secured.Close()
	if SocketOf(secured) != near {
		t.Error("the receive buffer has no limit below TLS")
	}
}

func TestUserBelowTLS(t *testing.T) {
	stores := ssltest.Open(t, ssltest.NewCA(t, "ca").Settings(t, "broker"))
	near, far := net.Pipe()
	defer near.Close()
	go func() {
		if c, err := stores.Accept(t.Context(), far); err == nil {
			_, _ = io.Copy(io.Discard, c)
		}
	}()
	plain := &struct {
		net.Conn
		liveness.User
	}{Conn: near}
	secured, err := Handshake(stores.Connect).run(t.Context(), plain, "127.0.0.1:9092")
	if err != nil {
		t.Fatal(err)
	}
	if liveness.UserOf(secured) != &plain.User {
		t.Error("the socket does not learn of its client over TLS")
	}
}
