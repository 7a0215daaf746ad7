//go:build kafka

package securitytest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// expectOutput runs a command until it has a result and an output, which it returns as one line. A command may time out
// on a busy machine, or find the broker's coordinator still loading.
func expectOutput(t *testing.T, succeeds bool, want string, settings rig.Settings, args ...string) (line string) {
	t.Helper()
	rig.Retry(t, "the output "+want, func() error {
		out, err := rig.Run(t, (&rig.Node{Settings: settings}).WithSettings(args...)...)
		if line = strings.Join(strings.Fields(out), " "); (err == nil) != succeeds || !strings.Contains(line, want) {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
	return line
}

func TestCheckPrintsGrants(t *testing.T) {
	t.Parallel()
	k := sharedCluster()
	user := unique("checked")
	settings := k.accountSettings(withOAuth.as(user))
	out := expectOutput(t, false, "--operation DescribeConfigs", settings, "check")
	var rights []rig.Right
	for _, m := range regexp.MustCompile(`--add --allow-principal 'User:`+user+`' --operation (\w+) (--cluster|--topic '\*'|--group '\*'|--transactional-id '\*')`).FindAllStringSubmatch(out, -1) {
		operation, err := kmsg.ParseACLOperation(m[1])
		rig.Check(t, err)
		r := rig.OnTopic("*", operation)
		switch m[2] {
		case "--cluster":
			r = rig.OnCluster(operation)
		case "--group '*'":
			r = rig.OnGroup("*", operation)
		case "--transactional-id '*'":
			r = rig.OnTransaction("*", operation)
		}
		rights = append(rights, r)
	}
	k.Grant(t, user, rights...)
	if out := expectOutput(t, true, "may read all topics", settings, "check"); strings.Contains(out, "kafka-acls") {
		t.Error(out)
	}
}

func TestCheckListeners(t *testing.T) {
	t.Parallel()
	k := sharedCluster()
	settings := rig.Merge(k.gatewaySettings(), plainAccount)
	start(t, settings)
	expectOutput(t, true, "accepts the certificates that kcoord issues", settings, "check")
	settings["upstream.issuer.ssl.keystore.location"] = ssltest.NewCA(t, "untrusted").Keystore
	expectOutput(t, false, "Add the issuer (CN=untrusted) to the trust store", settings, "check")
	plain := rig.Settings{"upstream": k.at["PLAINTEXT"], "listen": "127.0.0.1:0", "gateway.listen": k.gatewayPorts()}
	plain["authorization.enable"] = "false"
	expectOutput(t, true, "Remove authorization.enable=false", plain, "check")
}

func TestCopyOffsets(t *testing.T) {
	t.Parallel()
	k := sharedCluster()
	ctx, name, direct := testContext(t), unique("copied"), k.at["SECURE"]
	k.createTopics(t, 1, name)
	n := start(t, k.accountSettings(withCertificate.as("kcoord")))
	as := func(user string, args ...string) []string {
		path := filepath.Join(t.TempDir(), "client.properties")
		rig.Check(t, os.WriteFile(path, fmt.Appendf(nil, "security.protocol=SASL_SSL\nssl.truststore.location=%s\nsasl.mechanism=SCRAM-SHA-512\n"+
			"sasl.jaas.config=ScramLoginModule required \\\n username=%q password=%[2]q;\n", rig.SecuredFile("ca.crt"), user), 0o600))
		return append(args, "--command-config", path, "--admin", n.Settings["admin"], "--group", name, "--yes")
	}
	rig.Check(t, kadm.NewClient(withCertificate.client(t, n.at)).CommitAllOffsets(ctx, name, kadm.Offsets{name: {0: {At: 0, LeaderEpoch: -1}}}))
	rig.Check(t, k.admin.CommitAllOffsets(ctx, name, kadm.Offsets{name: {0: {At: 1, LeaderEpoch: -1}}}))
	expectOutput(t, false, "uses TLS", nil, "offsets", "import", "--from", direct, "--admin", n.Settings["admin"])
	expectOutput(t, false, "would hide some offsets", nil, as("none", "offsets", "import", "--from", direct)...)
	expectOutput(t, true, "Copied 1 offset", nil, as("alice", "offsets", "import", "--from", direct)...)
	rig.Check(t, kadm.NewClient(withCertificate.client(t, n.at)).CommitAllOffsets(ctx, name, kadm.Offsets{name: {0: {At: 2, LeaderEpoch: -1}}}))
	expectOutput(t, true, "Copied 1 offset", nil, as("alice", "offsets", "export", "--to", direct)...)
}
