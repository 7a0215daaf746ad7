package account

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
)

func TestAdviceOnTrustCanBeFollowed(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	broker := ssltest.NewCA(t, "ca").Settings(t, "broker")
	broker.ClientAuth = ssl.ClientAuthNone
	stores := ssltest.Open(t, broker)
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	check(err)
	defer socket.Close()
	go func() {
		for {
			nc, err := socket.Accept()
			if err != nil {
				return
			}
			stores.Accept(t.Context(), nc)
			nc.Close()
		}
	}()
	dial := func(lines string) error {
		file := filepath.Join(t.TempDir(), "client.properties")
		check(os.WriteFile(file, []byte("security.protocol=ssl\n"+lines), 0o600))
		c, err := config.Load(config.Sources{CommandConfig: file, WatchesOnly: true})
		check(err)
		a, err := Open(c.Account, ssl.Open)
		check(err)
		nc, err := a.Dial(t.Context(), socket.Addr().String())
		if err == nil {
			nc.Close()
		}
		return err
	}
	textOf := func(s ssl.Settings) string {
		pem, err := os.ReadFile(s.TruststoreLocation)
		check(err)
		return strings.ReplaceAll(string(pem), "\n", `\n`)
	}
	for _, tc := range []struct{ line, key, value string }{
		{"", "ssl.truststore.location", broker.TruststoreLocation},
		{"metadata.broker.list=a:1", "ssl.ca.location", broker.TruststoreLocation},
		{"ssl.ca.location=probe", "ssl.ca.location", filepath.Dir(broker.TruststoreLocation)},
		{"ssl.ca.pem=" + textOf(ssltest.NewCA(t, "other").Settings(t, "other")), "ssl.ca.pem", textOf(broker)},
	} {
		if err := dial(tc.line); err == nil || !strings.HasSuffix(err.Error(), "add its authority to "+tc.key) {
			t.Errorf("%s: got %v", tc.key, err)
		}
		check(dial(tc.line + "\n" + tc.key + "=" + tc.value))
	}
}
