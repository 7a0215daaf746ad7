package account

import (
	"net"
	"testing"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
)

func TestThroughSidecar(t *testing.T) {
	ca := ssltest.NewCA(t, "ca")
	secured := config.Upstream{Protocol: config.SSL, SSL: ca.Settings(t, "account")}
	if a, err := Open(ThroughSidecar(secured, config.Listener{Protocol: "PLAINTEXT"}), ssl.Open); err != nil || a.TLS != nil {
		t.Errorf("TLS to a PLAINTEXT sidecar: %v", err)
	}
	l := config.Listener{Protocol: config.SSL, SSL: ca.Settings(t, "sidecar")}
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	for want, u := range map[string]config.Upstream{"User:CN=account": secured, "User:CN=sidecar": {Protocol: "PLAINTEXT"}} {
		a, err := Open(ThroughSidecar(u, l), ssl.Open)
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			if nc, err := a.Dial(t.Context(), socket.Addr().String()); err == nil {
				nc.Close()
			}
		}()
		nc, err := socket.Accept()
		if err != nil {
			t.Fatal(err)
		}
		if conn, err := ssltest.Open(t, l.SSL).Accept(t.Context(), nc); err != nil || ssl.Principal(conn.Peer()) != want {
			t.Errorf("the sidecar does not see %s: %v", want, err)
		}
		nc.Close()
	}
}
