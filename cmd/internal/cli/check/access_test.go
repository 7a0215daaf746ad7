package check

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
)

func TestStepsForAccess(t *testing.T) {
	t.Parallel()
	tokens := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(tokens, []byte("read prometheus sha256:"+strings.Repeat("0", 64)+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	ca := ssltest.NewCA(t, "admins")
	reader := "admin.tokens.file=" + tokens
	mutual := []string{"admin.ssl.keystore.location=" + ca.Keystore, "admin.ssl.truststore.location=" + ca.Keystore, "admin.ssl.client.auth=required"}
	for _, c := range []struct {
		settings []string
		level    Level
		want     string
	}{
		{nil, Warn, "Prometheus gets no metrics"},
		{[]string{reader}, OK, "Prometheus must send a token"},
		{[]string{reader}, OK, "only root, kcoord's user and the members of its group"},
		{mutual, OK, "Prometheus must use HTTPS with a client certificate"},
		{append([]string{reader}, mutual...), Warn, "Nobody can make changes"},
		{[]string{reader, "admin=0.0.0.0:9094"}, Warn, "Nobody can make changes"},
	} {
		settings := []string{"upstream=" + startBroker(t).ListenAddrs()[0], "listen=127.0.0.1:0", "admin=127.0.0.1:9094", "http=127.0.0.1:9095", "authorization.enable=true"}
		expect(t, run(t, append(settings, c.settings...)...), c.level, c.want)
	}
}
