//go:build kafka && full

package securitytest

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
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

// TestAuthorizerAppears restarts a PLAINTEXT broker with an authorizer, while kcoord and a client's connection stay up.
func TestAuthorizerAppears(t *testing.T) {
	k := newCluster(t, 1, rig.Settings{"allow.everyone.if.no.acl.found": "true", "super.users": "User:admin"})
	b, setting := k.Brokers[0], "authorizer.class.name"
	authorizer := b.Settings[setting]
	delete(b.Settings, setting)
	k.hasACLs = false
	k.start(t).createTopics(t, 1, "orders")
	n := start(t, rig.Settings{"upstream": k.at["PLAINTEXT"], "listeners": "PLAINTEXT://" + freeport.Address(), "gateway.listen": k.gatewayPorts()})
	c := identity{listener: "PLAINTEXT"}.connect(t, n.at)
	commit := func() error {
		resp := exchange(t, c, rawclient.CommitRequest("private", "", -1, "orders", 0, 1, 7, nil))
		return kerr.ErrorForCode(resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
	}
	rig.Check(t, commit())
	b.Stop()
	rig.Check(t, commit())
	b.Settings[setting] = authorizer
	b.Start()
	k.addACL(t, kmsg.ACLPermissionTypeAllow, "alice", rig.OnGroup("private", kmsg.ACLOperationAll), kmsg.ACLResourcePatternTypeLiteral)
	rig.Await(t, "a refused commit", func() bool { return errors.Is(commit(), kerr.GroupAuthorizationFailed) })
}

// TestACLsForHostsWithoutLogin has a broker that allows everyone on resources without ACLs. That must not look like a super user.
func TestACLsForHostsWithoutLogin(t *testing.T) {
	k := newCluster(t, 1, rig.Settings{"allow.everyone.if.no.acl.found": "true", "super.users": "User:admin"})
	k.hasACLs = false
	k.start(t).createTopics(t, 1, "open", "secret")
	k.addACLs(t, "allow User:* * read topic secret", "deny User:* "+nearHost+" read topic secret")
	n := start(t, rig.Settings{"upstream": k.at["PLAINTEXT"], "listeners": "PLAINTEXT://" + freeport.Address(), "gateway.listen": k.gatewayPorts()})
	mayRead := func(host, topic string) bool {
		return isAuthorized(identity{listener: "PLAINTEXT"}.connectFrom(t, host, n.at), requestsAbout(topic)[0])
	}
	if mayRead(nearHost, "secret") || !mayRead(nearHost, "open") || !mayRead(farHost, "secret") {
		t.Errorf("the denial does not apply to just its host and its topic:\n%s", n.Log())
	}
}
