//go:build kafka && full

package watchtest

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

const read, describe = kmsg.ACLOperationRead, kmsg.ACLOperationDescribe

// secured is shared. Each test has its own user.
var secured = sync.OnceValue(func() *rig.Secured {
	s := rig.NewSecured(rig.Shared(), 1, brokerSettings(nil))
	s.Start()
	return s
})

func secureAddress() string { return secured().Brokers[0].Listeners()["SECURE"].Address }

// commandConfig returns the file with which Kafka's tools log in as a user.
func commandConfig(t *testing.T, user string) string {
	return rig.WriteProperties(t, rig.Settings{
		"security.protocol": "SASL_SSL", "ssl.truststore.type": "PEM", "ssl.truststore.location": rig.SecuredFile("ca.crt"), "sasl.mechanism": "SCRAM-SHA-512",
		"sasl.jaas.config": `org.apache.kafka.common.security.scram.ScramLoginModule required username="` + user + `" password="` + user + `";`,
	})
}

// newSecuredWatch returns a watch that is not started, and a group that has read 100 records.
func newSecuredWatch(t *testing.T, user string, rights ...rig.Right) (*rig.Node, group) {
	b := secured().Brokers[0].For(t)
	t.Cleanup(func() { secured().Revoke(t, user) })
	if rights != nil {
		secured().Grant(t, user, rights...)
	}
	n, g := rig.NewWatch(b, rig.Settings{"upstream": secureAddress()}), newGroup(t, b, user)
	n.Flags = []string{"--command-config", commandConfig(t, user)}
	g.consume(100)
	return n, g
}

func checkWatch(t *testing.T, n *rig.Node) (string, error) {
	return rig.Run(t, append([]string{"check", "--watch", "--upstream", secureAddress(), "--admin", freeport.Address()}, n.Flags...)...)
}

// expectWarnings compares the findings of kcoord check that are not OK with regular expressions.
func expectWarnings(t *testing.T, output string, patterns ...string) {
	t.Helper()
	found := regexp.MustCompile(`(?m)^(WARN|FAIL).*`).FindAllString(strings.ReplaceAll(output, "\n      ", " "), -1)
	if len(found) != len(patterns) {
		t.Fatalf("want %d warnings:\n%s", len(patterns), output)
	}
	for i, pattern := range patterns {
		rig.Expect(t, found[i], pattern)
	}
}

// TestPrintedCommands runs the commands of kcoord check for an account without rights.
func TestPrintedCommands(t *testing.T) {
	t.Parallel()
	n, g := newSecuredWatch(t, "none")
	out, err := checkWatch(t, n)
	if err == nil {
		t.Errorf("the check has passed without rights:\n%s", out)
	}
	expectWarnings(t, out, "^FAIL.*Read on __consumer_offsets", "Describe on all groups", "Describe on all topics", "Read on all topics",
		"DescribeConfigs on the cluster", "DescribeConfigs on all topics", "Describe on all transactional ids", "Read on all groups", "Delete on all groups",
		"Describe on the cluster")
	n.Start()
	rig.Retry(t, "the warning of /readyz", func() error { return readiness(n, "^ok, but .*kcoord check --watch") })
	rig.Expect(t, refusal(t, n, "groups", "list"), "groups are unknown: .*kcoord check --watch")

	asAdmin := strings.NewReplacer("admin.properties", commandConfig(t, "admin"), "'", "")
	for _, command := range regexp.MustCompile(`kafka-acls\.sh (.*)`).FindAllStringSubmatch(out, -1) {
		_, err := rig.Tool(t, "org.apache.kafka.tools.AclCommand", strings.Fields(asAdmin.Replace(command[1]))...)
		rig.Check(t, err)
	}
	out, err = checkWatch(t, n)
	rig.Check(t, err)
	expectWarnings(t, out)
	g.awaitLog(n)
	g.reset(20)
	g.undo(n, 100)
	run(t, n, "offsets", "delete", g.id, "--topic", g.id, "--yes")
	g.expectChanges(n, "reset 100>20", "reset 20>100 by kcoord", "offsets-deleted 100> by kcoord")
}

// TestFewestRights adds one right after another.
func TestFewestRights(t *testing.T) {
	t.Parallel()
	const user = "limited"
	n, g := newSecuredWatch(t, user, rig.OnTopic(offsetsTopic, read))
	g.reset(20)
	_, err := checkWatch(t, n)
	rig.Check(t, err)
	n.Start()
	g.expectChanges(n, "reset 100>20")
	rig.Expect(t, refusal(t, n, "groups", "list"), "groups are unknown: .*Describe on all groups")
	rig.Expect(t, refusal(t, n, "groups", "describe", "--all"), "groups are unknown: .*Describe on all groups")
	for _, step := range []struct {
		missing string
		right   rig.Right
	}{
		{"Describe on the group", rig.OnGroup("*", describe)},
		{"Describe on the topic", rig.OnTopic("*", describe)},
		{"nothing was changed: .*Read on the group to set", rig.OnGroup("*", read)},
		{"nothing was changed: .*Read on the group's topics", rig.OnTopic("*", read)},
	} {
		if step.missing == "Describe on the topic" { // the broker answers as if the group had no offsets
			rig.Expect(t, refusal(t, n, "groups", "describe", g.id), step.missing)
			rig.Expect(t, refusal(t, n, "offsets", "list", g.id), step.missing)
		}
		rig.Expect(t, refusal(t, n, "offsets", "undo", g.id, "--yes"), step.missing)
		g.expectOffset(20)
		expectQuiet(t, n)
		secured().Grant(t, user, step.right)
	}
	g.undo(n, 100)
	rig.Expect(t, refusal(t, n, "offsets", "delete", g.id, "--topic", g.id, "--yes"), "nothing was changed: .*Delete")
	g.expectChanges(n, "reset 100>20", "reset 20>100 by kcoord")

	id := "writer-" + g.id
	writer := g.client(kgo.TransactionalID(id), kgo.TransactionTimeout(5*time.Minute))
	rig.Check(t, writer.BeginTransaction())
	rig.Check(t, writer.ProduceSync(t.Context(), &kgo.Record{Topic: g.id}).FirstErr())
	producer, epoch, err := writer.ProducerID(t.Context())
	rig.Check(t, err)
	abort := []string{"txns", "abort", "--topic", g.id, "--partition", "0", "--producer-id", fmt.Sprint(producer), "--producer-epoch", fmt.Sprint(epoch), "--yes"}
	for _, command := range [][]string{{"txns", "list"}, {"txns", "find-hanging", "--topic", g.id}, abort} {
		rig.Expect(t, refusal(t, n, command...), "Describe on all transactional ids")
	}
	secured().Grant(t, user, rig.OnTransaction("*", describe))
	rig.Expect(t, run(t, n, "txns", "list"), id+" +Ongoing")
	rig.Expect(t, run(t, n, "txns", "find-hanging", "--topic", g.id), "^no hanging transactions\n")

	// An ACL hides this one id, so only __transaction_state shows that its transaction is live.
	_, err = rig.Ask[*kmsg.CreateACLsResponse](secured().Brokers[0].Direct, &kmsg.CreateACLsRequest{Version: 1, Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: kmsg.ACLResourceTypeTransactionalId, ResourceName: id, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:" + user, Host: "*", Operation: kmsg.ACLOperationAll, PermissionType: kmsg.ACLPermissionTypeDeny,
	}}})
	rig.Check(t, err)
	rig.Await(t, "a list without the id", func() bool { return !strings.Contains(run(t, n, "txns", "list"), id) })
	rig.Expect(t, run(t, n, "txns", "find-hanging", "--topic", g.id), "^no hanging transactions\n")
	rig.Expect(t, refusal(t, n, abort...), "has no hanging transaction there")
	rig.Check(t, writer.EndTransaction(t.Context(), kgo.TryCommit))
	expectQuiet(t, n)
}

// TestRightsForLag checks what the optional rights on topics add to the description of a group.
func TestRightsForLag(t *testing.T) {
	t.Parallel()
	const user = "alice"
	n, g := newSecuredWatch(t, user, rig.OnTopic(offsetsTopic, read), rig.OnGroup("*", describe))
	g.consume(records)
	almostAWeekAgo := time.Now().Add(time.Hour - 7*24*time.Hour) // Kafka's default retention time
	rig.Check(t, g.client().ProduceSync(t.Context(), &kgo.Record{Topic: g.id, Timestamp: almostAWeekAgo}).FirstErr())
	for _, step := range []struct {
		operation kmsg.ACLOperation
		shown     string
	}{
		{describe, `(?s)1000 +1001 +1 .*may not read`},
		{read, "DescribeConfigs on the topic"},
		{kmsg.ACLOperationDescribeConfigs, "because retention.ms is"},
	} {
		secured().Grant(t, user, rig.OnTopic("*", step.operation))
		n.Start() // kcoord caches the broker's answers
		rig.Retry(t, "the effect of "+step.operation.String(), func() error {
			out, err := n.Admin("groups", "describe", g.id)
			if err == nil && !regexp.MustCompile(step.shown).MatchString(out) {
				return errors.New(out)
			}
			return err
		})
		expectQuiet(t, n)
		n.Stop()
	}
}

// TestPolls changes from polls to the log and back.
func TestPolls(t *testing.T) {
	t.Parallel()
	const user = "kcoord"
	n, g := newSecuredWatch(t, user, rig.OnGroup("*", describe), rig.OnTopic("*", describe))
	out, err := checkWatch(t, n)
	rig.Check(t, err)
	rig.Expect(t, out, `WARN +kcoord's account lacks Read on __consumer_offsets`)
	rig.Expect(t, out, `WARN +kcoord's account lacks Describe on the cluster`)
	n.Start()
	rig.Expect(t, strings.Join(g.history(n).GetWarnings(), "\n"), "is sampled")
	g.reset(20)
	g.expectChanges(n, "reset 100>20")
	secured().Grant(t, user, rig.OnGroup(g.id, read), rig.OnTopic(g.id, read))
	rig.Expect(t, g.undo(n, 100), "is sampled")
	g.delete()
	g.history(n) // a list of all groups need not wait for the next poll
	g.restore(n)
	want := []string{"reset 100>20", "reset 20>100 by kcoord", "group-deleted 100>", "reset >100 by kcoord"}
	g.expectChanges(n, want...)
	expectQuiet(t, n, "kcoord polls the broker's groups")

	secured().Grant(t, user, rig.OnTopic(offsetsTopic, read))
	g.awaitLog(n)
	g.expectChanges(n, want...)
	g.reset(30, 10) // a poll would see one change
	want = append(want, "reset 100>30", "reset 30>10")
	g.expectChanges(n, want...)

	// The broker hides the offsets of topics that the account may not describe. They are not deleted.
	n.Stop()
	secured().Revoke(t, user)
	secured().Grant(t, user, rig.OnGroup("*", describe))
	n.Start()
	rig.Retry(t, "the warning of /readyz", func() error { return readiness(n, "^ok, but .*Describe") })
	secured().Grant(t, user, rig.OnTopic("*", describe))
	g.expectChanges(n, want...)
	g.reset(5)
	g.expectChanges(n, append(want, "reset 10>5")...)

	// A deletion would remove such offsets for good.
	secured().Revoke(t, user)
	secured().Grant(t, user, rig.OnGroup("*", read), rig.OnGroup("*", kmsg.ACLOperationDelete))
	expectRefusal := func(advice string) (output string) {
		t.Helper()
		out, err := n.Admin("groups", "delete", g.id, "--yes")
		if err == nil {
			t.Fatal("the deletion has succeeded")
		}
		rig.Expect(t, out, `kcoord: .*was not deleted, .*`+advice+`, or delete the group with kafka-consumer-groups\n$`)
		g.expectOffset(5)
		return out
	}
	expectRefusal("may describe all topics") // the history has an offset in a hidden topic
	secured().Grant(t, user, rig.OnTopic(g.id, read))
	rig.Expect(t, expectRefusal("may describe all topics"), `warning: a restore may be incomplete.*\nkcoord: .*was not deleted`)
	secured().Grant(t, user, rig.OnTopic("*", describe))
	expectRefusal("Describe on the cluster")
	secured().Grant(t, user, rig.OnCluster(describe))
	run(t, n, "groups", "delete", g.id, "--yes")
	g.restore(n)
	g.expectOffset(5)
}

// awaitLog waits until kcoord has stopped polling.
func (g group) awaitLog(n *rig.Node) {
	g.t.Helper()
	rig.Await(g.t, "the change to the log", func() bool { return len(g.history(n).GetWarnings()) == 0 })
}

func readiness(n *rig.Node, pattern string) error {
	text, err := n.Readiness()
	if err == nil && !regexp.MustCompile(pattern).MatchString(text) {
		return fmt.Errorf("/readyz answers %q", text)
	}
	return err
}

// expectQuiet fails the test if /readyz warns, or if the log has a line about rights or clients, or an error. It ignores
// lines with the expected texts.
func expectQuiet(t *testing.T, n *rig.Node, expected ...string) {
	t.Helper()
	rig.Retry(t, "/readyz without a warning", func() error { return readiness(n, `^ok\s*$`) })
	for _, line := range regexp.MustCompile(`(?m)^.*("level":"error"|right|clients).*`).FindAllString(n.Log(), -1) {
		isCommand := strings.Contains(line, `"call"`)
		if !isCommand && !slices.ContainsFunc(expected, func(text string) bool { return strings.Contains(line, text) }) {
			t.Errorf("the log has %s", line)
		}
	}
}
