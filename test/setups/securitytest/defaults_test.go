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
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// addACL adds an ACL, and waits until the first broker applies it.
func (k *cluster) addACL(t *testing.T, permission kmsg.ACLPermissionType, user string, r rig.Right, pattern kmsg.ACLResourcePatternType) {
	t.Helper()
	acl := kmsg.CreateACLsRequestCreation{
		ResourceType: r.Resource, ResourceName: r.Name, ResourcePatternType: pattern, Principal: "User:" + user, Host: "*",
		Operation: r.Operation, PermissionType: permission,
	}
	c := withPlain.as("admin").connect(t, k.at)
	exchange(t, c, &kmsg.CreateACLsRequest{Version: 1, Creations: []kmsg.CreateACLsRequestCreation{acl}})
	rig.Await(t, "the new ACL", func() bool {
		return len(exchange(t, c, &kmsg.DescribeACLsRequest{
			Version: 1, ResourceType: r.Resource, ResourceName: &r.Name, ResourcePatternType: pattern, Principal: &acl.Principal,
			Operation: r.Operation, PermissionType: permission,
		}).(*kmsg.DescribeACLsResponse).Resources) > 0
	})
}

// importAs returns the arguments of an import by a user with OAUTHBEARER.
func (k *cluster) importAs(t *testing.T, user string, n *node, more ...string) []string {
	path := filepath.Join(t.TempDir(), "client.properties")
	rig.Check(t, os.WriteFile(path, fmt.Appendf(nil, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n"+
		"sasl.jaas.config=OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=%q;\n", user), 0o600))
	return append([]string{"offsets", "import", "--from", k.at["CLIENT"], "--command-config", path, "--admin", n.Settings["admin"], "--yes"}, more...)
}

func TestDenyACLsAreFound(t *testing.T) {
	t.Parallel()
	k := sharedCluster()
	user, name := unique("denied"), unique("secret")
	k.Grant(t, user, append(rig.AccountRights[:3:3], rig.OnGroup("*", kmsg.ACLOperationDescribe), rig.OnCluster(kmsg.ACLOperationDescribe))...)
	settings := k.accountSettings(withOAuth.as(user))
	n := start(t, settings)
	k.addACL(t, kmsg.ACLPermissionTypeDeny, user, rig.OnGroup(name, kmsg.ACLOperationDescribe), kmsg.ACLResourcePatternTypeLiteral)
	expectOutput(t, false, fmt.Sprintf("these groups: %q", name), nil, k.importAs(t, user, n)...)
	k.addACL(t, kmsg.ACLPermissionTypeDeny, user, rig.OnTopic(name, kmsg.ACLOperationAll), kmsg.ACLResourcePatternTypePrefixed)
	expectOutput(t, false, fmt.Sprintf("these topics: prefix %q", name), nil, k.importAs(t, user, n)...)
	expectOutput(t, false, fmt.Sprintf("on these topics: prefix %q. Remove", name), settings, "check")
}

// Read and Write include Describe, but a denial wins.
func TestDeniedDescribeIsFound(t *testing.T) {
	t.Parallel()
	k := sharedCluster()
	user, name := unique("denied"), unique("payroll")
	k.Grant(t, user, append(rig.AccountRights[:3:3], rig.OnCluster(kmsg.ACLOperationDescribe), rig.OnCluster(kmsg.ACLOperationDescribeConfigs),
		rig.OnGroup("*", kmsg.ACLOperationRead), rig.OnTransaction("*", kmsg.ACLOperationWrite))...)
	k.addACL(t, kmsg.ACLPermissionTypeDeny, user, rig.OnGroup(name, kmsg.ACLOperationDescribe), kmsg.ACLResourcePatternTypeLiteral)
	k.addACL(t, kmsg.ACLPermissionTypeDeny, user, rig.OnTransaction(name, kmsg.ACLOperationDescribe), kmsg.ACLResourcePatternTypeLiteral)
	for _, noun := range []string{"groups", "transactional ids"} {
		expectOutput(t, true, fmt.Sprintf("lacks Describe on some %s (%q)", noun, name), k.accountSettings(withOAuth.as(user)), "check")
	}
}

// TestOpenBroker uses a broker with allow.everyone.if.no.acl.found=true. Its subtests add ACLs, so their order matters.
func TestOpenBroker(t *testing.T) {
	t.Parallel()
	k := newCluster(t, 1, rig.Settings{"allow.everyone.if.no.acl.found": "true", "super.users": "User:admin"})
	k.hasACLs = false
	k.Brokers[0].JVM = append(k.Brokers[0].JVM, "-Dorg.slf4j.simpleLogger.log.kafka.authorizer.logger=info")
	k.start(t)
	k.createTopics(t, 1, "free", "owned", "team-a")
	settings := k.accountSettings(withOAuth.as("kcoord"))
	n := start(t, settings, rig.Settings{"topics.refresh.interval.ms": "100"})
	t.Run("many groups", func(t *testing.T) { k.testManyGroups(t, n) }) // first: the broker's own coordinator has never run
	t.Run("hidden topics", func(t *testing.T) { k.testHiddenTopics(t, n, settings) })
	t.Run("PLAINTEXT", k.testPlaintext)
}

func (k *cluster) testManyGroups(t *testing.T, n *node) {
	const allow, prefixed = kmsg.ACLPermissionTypeAllow, kmsg.ACLResourcePatternTypePrefixed
	k.addACL(t, allow, "limited", rig.OnGroup("many-", kmsg.ACLOperationDescribe), prefixed)
	k.addACL(t, allow, "limited", rig.OnGroup("many-1", kmsg.ACLOperationDelete), prefixed)
	k.addACL(t, allow, "kcoord", rig.OnGroup("many-", kmsg.ACLOperationDescribe), prefixed)
	req := &kmsg.DescribeGroupsRequest{Version: 5, IncludeAuthorizedOperations: true}
	for i := range 200 {
		req.Groups = append(req.Groups, fmt.Sprint("many-", i))
	}
	user := withPlain.as("limited")
	p := k.newComparison(t, user, n, "many-")
	exchange(t, p.kcoord, req)
	p.compare(t, req)
	exchange(t, p.kafka, &kmsg.HeartbeatRequest{Group: "many-end"})
	rig.Await(t, "the last denial in the log", func() bool { return strings.Contains(k.Brokers[0].Log(), "many-end") })
	if denials := strings.Count(k.Brokers[0].Log(), "is Denied"); denials != 1 {
		t.Errorf("kcoord has caused %d denials", denials-1)
	}
	p.compare(t, &kmsg.DeleteGroupsRequest{Groups: req.Groups[:20]})
}

func (k *cluster) testHiddenTopics(t *testing.T, n *node, settings rig.Settings) {
	const allow, read = kmsg.ACLPermissionTypeAllow, kmsg.ACLOperationRead
	offsets := kadm.Offsets{}
	for _, topic := range []string{"free", "owned", "team-a"} {
		offsets.AddOffset(topic, 0, 7, -1)
	}
	await(t, "a commit", func(ctx context.Context) error { return k.admin.CommitAllOffsets(ctx, "old", offsets) })
	admin := kadm.NewClient(withPlain.as("admin").client(t, n.at))
	rig.Check(t, admin.CommitAllOffsets(testContext(t), "kept", offsets))
	expectOutput(t, true, "allow.everyone.if.no.acl.found=true", settings, "check")

	k.addACL(t, allow, "alice", rig.OnTopic("owned", read), kmsg.ACLResourcePatternTypeLiteral)
	k.addACL(t, allow, "alice", rig.OnTopic("team-", read), kmsg.ACLResourcePatternTypePrefixed)
	n.awaitStatus(t, "lacks the right Describe") // kcoord has asked whether the topics were deleted
	rig.Await(t, "advice in the log", func() bool { return strings.Contains(n.Log(), "grant it on this topic") })
	expectOutput(t, false, `these topics: "owned", prefix "team-"`, nil, k.importAs(t, "kcoord", n)...)
	out := expectOutput(t, false, "--operation Read --topic='owned'", settings, "check")
	if !strings.Contains(out, "prefixed --topic='team-'") || strings.Contains(out, "'*'") {
		t.Error(out)
	}
	k.addACL(t, allow, "kcoord", rig.OnTopic("owned", read), kmsg.ACLResourcePatternTypeLiteral)
	k.addACL(t, allow, "kcoord", rig.OnTopic("team-", read), kmsg.ACLResourcePatternTypePrefixed)
	if out := expectOutput(t, true, "nothing to copy", nil, k.importAs(t, "kcoord", n)...); !regexp.MustCompile(`\bold +Empty +3 `).MatchString(out) {
		t.Errorf("the import does not see all offsets of the group old: %s", out)
	}
	if kept, err := admin.FetchOffsets(testContext(t), "kept"); len(kept) != 3 {
		t.Errorf("offsets %v, %v", kept, err)
	}

	// With an ACL on the cluster, other users can read neither its settings nor its ACLs. The broker needs this one.
	k.addACL(t, allow, "ANONYMOUS", rig.OnCluster(kmsg.ACLOperationClusterAction), kmsg.ACLResourcePatternTypeLiteral)
	expectOutput(t, false, "allow.everyone.if.no.acl.found=true", nil, k.importAs(t, "none", n)...)
	expectOutput(t, false, "Some topics may be hidden", k.accountSettings(withOAuth.as("none")), "check")
}

func (k *cluster) testPlaintext(t *testing.T) {
	for _, r := range []rig.Right{rig.OnGroup("private", kmsg.ACLOperationAll), rig.OnTransaction("private", kmsg.ACLOperationAll)} {
		k.addACL(t, kmsg.ACLPermissionTypeAllow, "alice", r, kmsg.ACLResourcePatternTypeLiteral)
	}
	settings := rig.Settings{"upstream": k.at["PLAINTEXT"], "listeners": "PLAINTEXT://" + freeport.Address(), "gateway.listen": k.gatewayPorts()}
	out := expectOutput(t, false, "lets every client without a login read the brokers' settings", settings, "check")
	rig.Expect(t, out, "FAIL kcoord's account lacks Describe on the cluster", `\b1 of \d+ checks failed`)
	at := rig.Address(start(t, settings).at["PLAINTEXT"])
	rig.Check(t, at.Commit("public", "free", 1))
	if err := at.Commit("private", "free", 1); !errors.Is(err, kerr.GroupAuthorizationFailed) {
		t.Errorf("OffsetCommit: %v", err)
	}
	deleted, err := rig.Ask[*kmsg.DeleteGroupsResponse](at, &kmsg.DeleteGroupsRequest{Groups: []string{"private"}})
	if err != nil || deleted.Groups[0].ErrorCode != kerr.GroupAuthorizationFailed.Code {
		t.Errorf("DeleteGroups: %+v, %v", deleted, err)
	}
	producer, err := rig.Ask[*kmsg.InitProducerIDResponse](at, &kmsg.InitProducerIDRequest{TransactionalID: new("private"), TransactionTimeoutMillis: 1000})
	if err != nil || producer.ErrorCode != kerr.TransactionalIDAuthorizationFailed.Code {
		t.Errorf("InitProducerId: %+v, %v", producer, err)
	}
	settings["listeners"], settings["authorization.enable"] = "PLAINTEXT://"+freeport.Address(), "false"
	rig.Check(t, rig.Address(start(t, settings).at["PLAINTEXT"]).Commit("private", "free", 1))
}
