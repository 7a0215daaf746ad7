package upstream

import (
	"io"
	"net"
	"testing"

	"github.com/kcoord/kcoord/api/internal/liveness"
	"github.com/kcoord/kcoord/api/ssl/ssltest"
)

func TestWitnessBelowTLS(t *testing.T) {
	stores := ssltest.Open(t, ssltest.NewCA(t, "ca").Settings(t, "broker"))
	near, far := net.Pipe()
	defer near.Close()
	go func() {
		if c, err := stores.Accept(t.Context(), far); err == nil {
			_, _ = io.Copy(io.Discard, c)
		}
	}()
	gated := &gatedConn{Conn: near, gate: &gate{}}
	secured, err := Handshake(stores.Connect).run(t.Context(), gated, "127.0.0.1:9092")
	if err != nil {
		t.Fatal(err)
	}
	if liveness.Of(secured) != &gated.Witness {
		t.Error("the gate does not learn of answers over TLS")
	}
}
