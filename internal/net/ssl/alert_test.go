package ssl_test

import (
	"crypto/tls"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
)

// distrustingClient answers the server's certificate like OpenSSL: with an unencrypted alert "unknown CA".
type distrustingClient struct{ net.Conn }

func (c distrustingClient) Read([]byte) (int, error) {
	go func() { _, _ = io.Copy(io.Discard, c.Conn) }()
	_, _ = c.Write([]byte{21, 3, 3, 0, 2, 2, 48})
	return 0, io.EOF
}

func TestUnencryptedAlertIsExplained(t *testing.T) {
	stores := ssltest.Open(t, ssltest.NewCA(t, "ca").Settings(t, "server"))
	client, server := net.Pipe()
	defer client.Close()
	go func() { _ = tls.Client(distrustingClient{client}, &tls.Config{ServerName: "server"}).Handshake() }()
	if _, err := stores.Accept(t.Context(), server); err == nil || !strings.Contains(err.Error(), "trusts kcoord's certificate") {
		t.Errorf("got %v", err)
	}
}
