//go:build kafka

package securitytest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/ssl/ssltest"
)

// expectOutput runs a command until it has a result and an output, which it returns as one line. A command may time out
// on a busy machine, or find the broker's coordinator still loading.
func expectOutput(t *testing.T, succeeds bool, want string, settings []string, args ...string) (line string) {
	t.Helper()
	await(t, "the output "+want, func(context.Context) error {
		out, err := command(t, settings, args...).CombinedOutput()
		if line = strings.Join(strings.Fields(string(out)), " "); (err == nil) != succeeds || !strings.Contains(line, want) {
			return errors.Join(err, errors.New(string(out)))
		}
		return nil
	})
	return line
}

func TestCheckPrintsGrants(t *testing.T) {
	t.Parallel()
	user := unique("checked")
	settings := accountSettings(t, withOAuth.as(user))
	out := expectOutput(t, false, "--operation DescribeConfigs", settings, "check")
	var rights []right
	for _, m := range regexp.MustCompile(`--add --allow-principal 'User:`+user+`' --operation (\w+) (--cluster|--topic '\*')`).FindAllStringSubmatch(out, -1) {
		operation, err := kmsg.ParseACLOperation(m[1])
		must(t, err)
		r := onTopic("*", operation)
		if m[2] == "--cluster" {
			r = onCluster(operation)
		}
		rights = append(rights, r)
	}
	grant(t, user, rights...)
	if out := expectOutput(t, true, "may read all topics", settings, "check"); strings.Contains(out, "kafka-acls") {
		t.Error(out)
	}
}

func TestCheckListeners(t *testing.T) {
	t.Parallel()
	settings := append(gatewaySettings(t), "upstream.sasl.mechanism=PLAIN")
	start(t, settings...).awaitReady(t)
	expectOutput(t, true, "accepts the certificates that kcoord issues", settings, "check")
	settings = append(settings, "upstream.issuer.ssl.keystore.location="+ssltest.NewCA(t, "stranger").Keystore)
	expectOutput(t, false, "Add the issuer (CN=stranger) to the trust store", settings, "check")
	plain := []string{"upstream=" + brokers[0].at["PLAINTEXT"], "listen=127.0.0.1:0", "gateway.listen=1=127.0.0.1:0"}
	expectOutput(t, true, "Set authorization.enable=true", plain, "check")
}

func TestCopyOffsets(t *testing.T) {
	t.Parallel()
	ctx, name, direct := testContext(t), unique("copied"), brokers[0].at["SECURE"]
	createTopics(t, 1, name)
	n := start(t, accountSettings(t, withCertificate.as("kcoord"))...)
	n.awaitReady(t)
	as := func(user string, args ...string) []string {
		path := filepath.Join(t.TempDir(), "client.properties")
		must(t, os.WriteFile(path, fmt.Appendf(nil, "security.protocol=SASL_SSL\nssl.truststore.location=%s\nsasl.mechanism=SCRAM-SHA-512\n"+
			"sasl.jaas.config=ScramLoginModule required \\\n username=%q password=%[2]q;\n", file("ca.crt"), user), 0o600))
		return append(args, "--command-config", path, "--admin", n.Admin, "--group", name, "--yes")
	}
	must(t, admin.CommitAllOffsets(ctx, name, kadm.Offsets{name: {0: {At: 1, LeaderEpoch: -1}}}))
	expectOutput(t, false, "uses TLS", nil, "offsets", "import", "--from", direct, "--admin", n.Admin)
	expectOutput(t, false, "would hide some offsets", nil, as("none", "offsets", "import", "--from", direct)...)
	expectOutput(t, true, "Copied 1 offset", nil, as("alice", "offsets", "import", "--from", direct)...)
	must(t, kadm.NewClient(withCertificate.client(t, n.at)).CommitAllOffsets(ctx, name, kadm.Offsets{name: {0: {At: 2, LeaderEpoch: -1}}}))
	expectOutput(t, true, "Copied 1 offset", nil, as("alice", "offsets", "export", "--to", direct)...)
}
