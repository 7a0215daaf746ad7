//go:build kafka && full

package securitytest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestRightsLockNobodyOut runs kcoord rights as a super user, who cannot test what the brokers allow without ACLs.
func TestRightsLockNobodyOut(t *testing.T) {
	t.Parallel()
	login := filepath.Join(t.TempDir(), "admin.properties")
	rig.Check(t, os.WriteFile(login, []byte("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+
		`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="admin";`), 0o600))
	open := newCluster(t, 1, rig.Settings{"allow.everyone.if.no.acl.found": "true"})
	open.hasACLs = false
	open.start(t)
	for name, c := range map[string]struct {
		address  string
		flags    []string
		commands int
	}{
		"default":     {sharedCluster().at["CLIENT"], nil, 4},
		"open":        {open.at["CLIENT"], nil, 0},
		"open, force": {open.at["CLIENT"], []string{"--force"}, 4},
		"revocation":  {open.at["CLIENT"], []string{"--remove"}, 4},
	} {
		out, err := rig.Run(t, append(append([]string{"rights"}, c.flags...), "--", "--bootstrap-server", c.address, "--command-config="+login)...)
		if strings.Count(out, "--allow-principal") != c.commands || (err == nil) != (c.commands > 0) || c.commands == 0 && !strings.Contains(out, "locks out") {
			t.Errorf("%s: %v: %s", name, err, out)
		}
	}
}
