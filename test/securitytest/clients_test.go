//go:build kafka

package securitytest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var (
	allLibraries      = []library{java, librdkafka, franz, newSarama}
	gatewayIdentities = []identity{withPlain, withSCRAM, withOAuth, withCertificate, withSCRAM.on("SECURE")}
	sidecarIdentities = []identity{withPlain.on("SIDECAR"), withCertificate.on("SIDECARTLS")}
)

// TestGateway runs all libraries with all mechanisms. The clients on REAUTH and kcoord's account outlive their sessions.
// The test runs alone, because it keeps all processors busy.
func TestGateway(t *testing.T) {
	shortLived := withPlain.on("REAUTH")
	n := startGateway(t, account(brokers[0], shortLived.as("kcoord"))...)
	w := workload{libraries: allLibraries, identities: append(gatewayIdentities, shortLived)}
	w.meanwhile = func() { awaitExpiry(t, shortLived.connect(t, n.at)) }
	w.run(t, n)
}

// sidecarSettings lets kcoord's account share the listener SIDECAR. So the account needs TLS to reach other sidecars,
// but not to reach its own broker.
func sidecarSettings(b broker) []string {
	return slices.Concat(account(b, withSCRAM.on("SIDECAR").as("kcoord")), listeners(b, b.advertised, "SIDECAR", "SIDECARTLS"),
		[]string{"upstream.security.protocol=SASL_PLAINTEXT", "listener.name.sidecar.upstream.security.protocol=SASL_PLAINTEXT"})
}

func TestSidecar(t *testing.T) {
	t.Parallel()
	n := start(t, sidecarSettings(brokers[0])...)
	n.awaitReady(t)
	w := workload{libraries: []library{librdkafka, franz, newSarama}, identities: sidecarIdentities}
	w.run(t, n)
}

func TestRawTokens(t *testing.T) {
	t.Parallel()
	w := workload{libraries: []library{oldSarama}, identities: []identity{withPlain, withSCRAM.on("SECURE")}}
	w.run(t, startGateway(t))
}

// TestOldClients runs those clients of ../shared/legacy-clients that know PLAIN. They send SaslHandshake 0 and raw
// tokens. The broker must create topics automatically.
func TestOldClients(t *testing.T) {
	n, dir := startGateway(t), copyOldClients(t)
	for _, name := range []string{"java-0.10.0.1", "java-0.10.2.2", "java-0.11.0.3", "go-sarama-1.19.0", "kafka-python-1.4.7-0.10"} {
		var out []byte
		for range 3 { // only a failed installation is repeated
			out, _ = exec.Command("bash", filepath.Join(dir, "run-all.sh"), n.at["CLIENT"], name).CombinedOutput()
			if !strings.Contains(string(out), "SKIP "+name) {
				break
			}
		}
		if !strings.Contains(string(out), "PASS "+name) {
			t.Errorf("%s", out)
		} else if !strings.Contains(n.ask(t, "groups", "list"), name) || strings.Contains(coordinatedByBrokers(t), name) {
			t.Errorf("kcoord does not coordinate the group of %s", name)
		}
	}
}

// copyOldClients returns a folder with the old clients' programs, to which it has added alice's login.
func copyOldClients(t *testing.T) string {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(sharedFile("legacy-clients"))))
	jaas := filepath.Join(dir, "jaas.conf")
	must(t, os.WriteFile(jaas, []byte(`KafkaClient { org.apache.kafka.common.security.plain.PlainLoginModule required username="alice" password="alice"; };`), 0o600))
	for _, edit := range []struct{ file, after, add string }{
		{"java/Old.java", "new Properties();", `p.put("security.protocol", "SASL_PLAINTEXT"); p.put("sasl.mechanism", "PLAIN");`},
		{"java/Old.java", "new Properties();", fmt.Sprintf(`System.setProperty("java.security.auth.login.config", %q);`, jaas)},
		{"go/sarama19/main.go", "sarama.NewConfig()", `; s := &config.Net.SASL; s.Enable, s.User, s.Password = true, "alice", "alice"`},
		{"python/kp.py", "common = {", `"security_protocol": "SASL_PLAINTEXT", "sasl_mechanism": "PLAIN", `},
		{"python/kp.py", "common = {", `"sasl_plain_username": "alice", "sasl_plain_password": "alice", `},
	} {
		path := filepath.Join(dir, edit.file)
		text, err := os.ReadFile(path)
		must(t, err)
		must(t, os.WriteFile(path, []byte(strings.ReplaceAll(string(text), edit.after, edit.after+edit.add)), 0o600))
	}
	return dir
}
