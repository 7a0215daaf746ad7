package server

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/test/helpers/freeport"
)

// kcoord wait waits for a fault or an unknown path. kcoord's account has no certificate for the port for replication.
func TestHandshakeAtEachTakenPort(t *testing.T) {
	t.Parallel()
	const unsuitable = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384" // the key is not RSA
	for _, broken := range []string{"", "SSL", "INTERNAL"} {
		m, between, behind, folder := newMachine(t), freeport.Address(), freeport.Address(), t.TempDir()
		for name, text := range map[string]string{"server.properties": "inter.broker.listener.name=INTERNAL", "kcoord.yaml": "properties: server.properties"} {
			if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		settings := fmt.Sprintf("PLAINTEXT config=%s/kcoord.yaml listeners=SSL://:%d,INTERNAL://%s listener.security.protocol.map=INTERNAL:SSL "+
			"ssl.cipher.suites=TLS_AES_256_GCM_SHA384 listener.name.internal.upstream=%s listener.name.internal.upstream.security.protocol=SSL "+
			"listener.name.internal.ssl.client.auth=required listener.name.internal.ssl.truststore.location=%s listener.name.internal.upstream.issuer.ssl.keystore.location=%s",
			folder, m.port, between, behind, m.ca.Truststore, m.ca.Keystore)
		if broken != "" {
			settings += " listener.name." + strings.ToLower(broken) + ".ssl.cipher.suites=" + unsuitable
		}
		m.startBroker(t, m.loopback, false)
		m.startBroker(t, behind, true)
		n := m.startSidecar(t, os.Geteuid(), settings)
		eventually(t, func() error {
			node, err := adminpb.NewNodeClient(n.conn).DescribeNode(t.Context(), &adminpb.DescribeNodeRequest{Condition: true})
			c := node.GetCondition()
			var named string
			for _, f := range c.GetPathFaults() {
				if rest, is := strings.CutPrefix(f.GetText(), "Clients cannot reach listener "); is && f.GetSevere() {
					named += strings.Fields(rest)[0]
				}
			}
			return errors.Join(err, expect("the other obstacles", c.GetBrokersUnknown()+c.GetProblem()+c.GetPathUnknown(), ""), expect("the broken listener", named, broken))
		})
	}
}
