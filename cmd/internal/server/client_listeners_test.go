package server

import (
	"crypto/x509"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
)

// TestClientsNeverGetOwnCertificate checks which principal a broker sees on a client's connection.
func TestClientsNeverGetOwnCertificate(t *testing.T) {
	ca := ssltest.NewCA(t, "ca")
	settings := ca.Settings(t, "broker")
	settings.ClientAuth = ssl.ClientAuthRequested
	broker, own := ssltest.Open(t, settings), ssltest.Open(t, ca.Settings(t, "kcoord"))
	issuer, err := ssl.OpenIssuer(ssl.Settings{KeystoreLocation: ca.Keystore}, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	alice := ssltest.NewCA(t, "clients").Issue(t, "alice").Leaf
	for _, tc := range []struct {
		issuer *ssl.Issuer
		client *x509.Certificate
		want   string
	}{{issuer, alice, "User:CN=alice"}, {issuer, nil, ssl.Anonymous}, {nil, alice, ssl.Anonymous}, {nil, nil, ssl.Anonymous}} {
		near, far := net.Pipe()
		l := clientListener{upstreamTLS: own, issuer: tc.issuer}
		go l.handshakeAs(tc.client)(t.Context(), near, "127.0.0.1:1")
		nc, err := broker.Accept(t.Context(), far)
		if err != nil {
			t.Fatal(err)
		}
		nc.Close()
		if got := ssl.Principal(nc.Peer()); got != tc.want {
			t.Errorf("the broker sees %s, not %s", got, tc.want)
		}
	}
}

// Clients get the host name in listen, because TLS certificates rarely contain its IP address.
func TestHostNameIsAdvertised(t *testing.T) {
	s := &server{}
	if err := s.openClientListener(config.Listener{Listen: "localhost:0"}); err != nil {
		t.Fatal(err)
	}
	l := s.clientListeners[0]
	defer l.socket.Close()
	if want := fmt.Sprint("localhost:", l.socket.Addr().(*net.TCPAddr).Port); l.Advertised != want {
		t.Errorf("advertised %q, not %q", l.Advertised, want)
	}
}
