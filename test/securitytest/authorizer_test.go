//go:build kafka && full

package securitytest

import (
	"path/filepath"
	"testing"

	"github.com/kcoord/kcoord/test/rig"
)

// TestAuthorizerWithoutACLs checks that kcoord does not depend on reading the broker's rules.
func TestAuthorizerWithoutACLs(t *testing.T) {
	classes := t.TempDir()
	_, err := rig.Tool(t, "com.sun.tools.javac.Main", "-proc:none", "-d", classes, "testdata/NameAuthorizer.java")
	rig.Check(t, err)
	k := newCluster(t, 1, rig.Settings{"authorizer.class.name": "NameAuthorizer"})
	k.Brokers[0].ClassPath += string(filepath.ListSeparator) + classes
	k.start(t)
	t.Run("gateway", k.testGateway)
	t.Run("short sessions", k.testShortSessions)
	t.Run("sidecar", k.testSidecar)
}
