//go:build kafka

package kafkatest

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/lateproxy"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// Levels of metadata.version, and types of updates.
const (
	level37, level38, level39, level41, level42, level44 = 19, 20, 21, 27, 29, 33
	upgrade, downgrade, unsafe                           = 1, 2, 3
)

// TestClusterFeatures changes the features of a cluster through a sidecar with default settings. Each part needs the
// levels that the previous part has left.
func TestClusterFeatures(t *testing.T) {
	b := rig.NewBrokers(t, 1, quickSettings)[0]
	b.Client.Advertised, b.FormatFlags = freeport.Address(), append(b.FormatFlags, "--release-version", "3.9")
	b.Start()
	nearBroker := lateproxy.Start(t, b.Client.Address)
	s := &sidecar{Node: rig.NewSidecar(b, nil), t: t, broker: b, toBroker: lateproxy.Start(t, nearBroker.Addr())}
	s.Settings["upstream"] = s.toBroker.Addr()
	s.Start()
	s.AwaitReady()
	tool := features{t, s.Address}
	tool.succeeds("describe", `metadata.version .*FinalizedVersionLevel: 3.9-IV0`, `transaction.version .*FinalizedVersionLevel: 0`)
	rig.Expect(t, outputOf(t)(s.Admin("downgrade", "--to", "4.3", "--dry-run")), `^This changes only kcoord's own records. The cluster stays at\s+metadata.version\s+3.9-IV0`)

	plan, _ := s.Admin("downgrade", "--to", "3.4", "--dry-run")
	rig.Expect(t, s.runPrintedCheck(plan), `\bA rollback to Kafka 3.4 `)

	s.followsSafeDowngrade()
	s.followsAfterCrash(nearBroker)
	s.refusesIncompatibleVersions()

	tool.succeeds("upgrade --release-version 4.4", `metadata.version was upgraded to 33`, `transaction.version was upgraded to 2`)
	s.expectLevels("metadata.version", level44, "4.4-IV2")
	s.expectLevels("transaction.version", 2, "2")
	s.expectLevels("group.version", 1, "1")

	tool.fails("downgrade --unsafe --metadata 3.9", `Unsafe metadata downgrade is not supported`)
	s.expectLevels("metadata.version", level44, "4.4-IV2")

	s.guardsTransactionVersion(tool)
	s.noticesDowngradeAtBroker(tool)
}

func (s *sidecar) followsSafeDowngrade() {
	t := s.t
	rig.Check(t, s.update(downgrade, "metadata.version", level38, true))
	s.expectLevels("metadata.version", level39, "4.4-IV2")

	// The change is compatible for the cluster. kcoord's newer records do not cross incompatible versions without force.
	rig.Check(t, s.update(downgrade, "metadata.version", level38, false))
	s.expectLevels("metadata.version", level38, "4.4-IV2")
	rig.Check(t, s.update(upgrade, "metadata.version", level39, false))
	s.expectLevels("metadata.version", level39, "4.4-IV2")
	outputOf(t)(s.Admin("downgrade", "--to", "3.9", "--force"))

	rig.Check(t, s.update(downgrade, "metadata.version", level38, false))
	s.expectLevels("metadata.version", level38, "3.8-IV0")
	undo := regexp.MustCompile(`"undo":"kafka-features --bootstrap-server KCOORD ([^"]+)".*the finalized version has changed`)
	rig.Await(t, "the undo in the log", func() bool { return undo.MatchString(s.Log()) })
	features{t, s.Address}.succeeds(undo.FindStringSubmatch(s.Log())[1], "metadata.version was upgraded to 21")
	s.expectLevels("metadata.version", level39, "3.9-IV0")

	// An upgrade of kcoord alone can be undone with the command that it prints.
	out := outputOf(t)(s.Admin("upgrade", "--to", "4.4", "--yes"))
	rig.Expect(t, out, `^This changes only kcoord's own records. The cluster stays at\s+metadata.version\s+3.9-IV0`)
	s.expectLevels("metadata.version", level39, "4.4-IV2")
	outputOf(t)(s.Admin(append(printedCommand(t, out, "downgrade --to"), "--force")...))
	s.expectLevels("metadata.version", level39, "3.9-IV0")
	outputOf(t)(s.Admin("upgrade", "--to", "4.4", "--yes"))
}

// followsAfterCrash kills kcoord while a forced downgrade is on its way to the cluster. The second proxy delays
// the validation, so that the first one can catch the request after it.
func (s *sidecar) followsAfterCrash(nearBroker *lateproxy.Proxy) {
	t, topic := s.t, s.newTopic("offsets").Name
	rig.Retry(t, "a commit", func() error { return s.Commit("modern", topic, 5) })
	member := s.Franz(t, rig.Consumer.Franz(kgo.ConsumerGroup("modern"), kgo.ConsumeTopics(topic))...)
	rig.Consumer.AwaitGroup(t, member, "modern")
	member.Close()
	rig.Check(t, s.update(downgrade, "metadata.version", level37, true)) // without force, the group would stay
	rig.Expect(t, fmt.Sprint(s.update(downgrade, "group.version", 0, false)), `INVALID_UPDATE_VERSION.*1 consumer group would be deleted.*modern`)
	s.expectLevels("metadata.version", level39, "4.4-IV2")

	validation, ended := nearBroker.Stall(kmsg.UpdateFeatures.Int16()), make(chan error)
	go func() { ended <- s.update(unsafe, "metadata.version", level37, false) }()
	validation.Held()
	change := s.toBroker.HoldSilently(kmsg.UpdateFeatures.Int16())
	validation.Release()
	change.Held()
	s.CrashAndRestart()
	if err := <-ended; err == nil {
		t.Error("the request has succeeded before it reached the cluster")
	}
	s.expectLevels("metadata.version", level39, "4.4-IV2")
	change.Arrive()
	var status string
	rig.Await(t, "kcoord to follow the cluster", func() bool {
		status, _ = s.Admin("downgrade", "status")
		return strings.Contains(status, "Latest downgrade, from 4.4-IV2 to 3.7-IV4")
	})

	// The checkpoint contains the request. An upgrade waits for pending requests, and would then find kcoord at 3.7.
	s.Stop()
	rig.MustRun(t, "downgrade", "restore", regexp.MustCompile(`\S+/checkpoint`).FindString(status), "--yes")
	s.Start()
	s.AwaitReady()
	rig.Check(t, s.update(upgrade, "metadata.version", level38, false))
	s.expectLevels("metadata.version", level38, "4.4-IV2")
	if offset, err := s.Offset("modern", topic); offset != 5 {
		t.Errorf("the offset is %d: %v", offset, err)
	}
	outputOf(t)(s.Admin("downgrade", "--to", "3.8", "--force"))
}

func (s *sidecar) guardsTransactionVersion(tool features) {
	t, topic := s.t, s.newTopic("output")
	transact := func(producer *kgo.Client, value string) {
		begin(t, producer, topic.Name, 0, value)
		end(t, producer, kgo.TryCommit)
	}
	own := s.Franz(t, kgo.TransactionalID("in-kcoord"))
	transact(s.broker.Direct.Franz(t, kgo.TransactionalID("payments")), "a")
	transact(own, "b")
	transact(s.broker.Direct.Franz(t, kgo.TransactionalID("taken")), "b2")
	taken := s.Franz(t, kgo.TransactionalID("taken"))
	transact(taken, "b3")
	outputOf(t)(s.Admin("txns", "take", "taken", "--yes"))
	transact(taken, "b4")
	rig.Expect(t, outputOf(t)(s.Admin("txns", "list", "--owner", "kcoord")), `(?m)^taken `)
	tool.fails("downgrade --feature transaction.version=0", `(?s)In kcoord: .*in-kcoord.*At the brokers: .*payments, taken.*kcoord downgrade status.*--unsafe`)
	rig.Expect(t, outputOf(t)(s.Admin("downgrade", "status")), `(?s)Go\s+to\s+transaction.version=1\s.*kcoord\s+txns\s+give-back\s`)
	s.expectLevels("transaction.version", 2, "2")

	// The producer learns the new level with its next connection, but keeps using transaction version 2.
	rig.Check(t, s.update(downgrade, "transaction.version", 1, false))
	s.expectLevels("transaction.version", 1, "1")
	s.CrashAndRestart()
	s.AwaitReady()
	transact(own, "c")

	// A restarted producer uses the older protocol, and its id no longer prevents level 0.
	transact(s.Franz(t, kgo.TransactionalID("in-kcoord")), "c2")
	refusal := fmt.Sprint(s.update(downgrade, "transaction.version", 0, true))
	if strings.Contains(refusal, "in-kcoord") || !strings.Contains(refusal, "payments") {
		t.Errorf("only the broker's records still need level 1, but got %s", refusal)
	}
	rig.Expect(t, outputOf(t)(s.Admin(printedCommand(t, refusal, "downgrade status")...)), `(?m)^payments +brokers`)

	stall := s.toBroker.Stall(kmsg.ListOffsets.Int16())
	impatient := updateRequest(downgrade, "transaction.version", 0, false)
	impatient.TimeoutMillis = 1000
	refusal = fmt.Sprint(s.send(impatient))
	stall.Release()
	rig.Expect(t, refusal, `INVALID_UPDATE_VERSION.*cannot check the brokers' records`)
	rig.Expect(t, s.runPrintedCheck(refusal), `from 4.4-IV2`, `used transaction version 2.*payments`)

	rig.Check(t, s.update(unsafe, "transaction.version", 0, true))

	// The refusal's remedy also works for the broker's id, and for the record that a take has left at the broker.
	outputOf(t)(s.Admin("txns", "give-back", "taken", "--yes"))
	transact(s.Franz(t, kgo.TransactionalID("payments")), "c3")
	transact(s.Franz(t, kgo.TransactionalID("taken")), "c4")
	rig.Retry(t, "the downgrade", func() error { return s.update(downgrade, "transaction.version", 0, false) })
	s.expectLevels("transaction.version", 0, "0")
	transact(s.Franz(t, kgo.TransactionalID("in-kcoord")), "d")
	transact(s.Franz(t, kgo.TransactionalID("payments")), "e")
	transact(s.Franz(t, kgo.TransactionalID("taken")), "f")
	expectCommitted(t, topic, "a", "b", "b2", "b3", "b4", "c", "c2", "c3", "c4", "d", "e", "f")
}

// runPrintedCheck runs the kcoord downgrade --source in a text, and returns the report.
func (s *sidecar) runPrintedCheck(text string) string {
	s.t.Helper()
	report, _ := rig.Run(s.t, printedCommand(s.t, strings.ReplaceAll(text, "BROKER", string(s.Address)), "downgrade --source")...)
	if strings.Contains(report, "does not reach the cluster") {
		s.t.Errorf("a wrong warning:\n%s", report)
	}
	return report
}

// printedCommand returns the arguments of the kcoord command in a text that begins with some words.
func printedCommand(t *testing.T, text, words string) []string {
	t.Helper()
	found := regexp.MustCompile(`(?m)kcoord (` + words + `.*?)(\. |\.?$)`).FindStringSubmatch(text)
	if found == nil {
		t.Fatalf("no command kcoord %s in:\n%s", words, text)
	}
	return strings.Fields(found[1])
}

func updateRequest(kind int8, feature string, level int16, isDryRun bool) *kmsg.UpdateFeaturesRequest {
	return &kmsg.UpdateFeaturesRequest{
		Version: 2, TimeoutMillis: 60_000, ValidateOnly: isDryRun,
		FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: feature, MaxVersionLevel: level, UpgradeType: kind}},
	}
}

func (s *sidecar) update(kind int8, feature string, level int16, isDryRun bool) error {
	return s.send(updateRequest(kind, feature, level, isDryRun))
}

func (s *sidecar) send(req *kmsg.UpdateFeaturesRequest) error {
	resp, err := rig.Ask[*kmsg.UpdateFeaturesResponse](s.Address, req)
	if resp.ErrorCode != 0 && resp.ErrorMessage != nil {
		return fmt.Errorf("%w %s", kerr.ErrorForCode(resp.ErrorCode), *resp.ErrorMessage)
	}
	return errors.Join(err, kerr.ErrorForCode(resp.ErrorCode))
}

// expectLevels checks the level of the cluster, as the broker and kcoord show it, and that of kcoord's own records.
func (s *sidecar) expectLevels(feature string, ofCluster int16, own string) {
	s.t.Helper()
	for _, at := range []rig.Address{s.broker.Direct, s.Address} {
		rig.Retry(s.t, fmt.Sprintf("%s %d at %s", feature, ofCluster, at), func() error {
			levels, err := at.Features()
			if levels[feature] != ofCluster {
				return errors.Join(err, fmt.Errorf("the levels are %v", levels))
			}
			return err
		})
	}
	rig.Expect(s.t, outputOf(s.t)(s.Admin("downgrade", "status")), `(?m)^`+feature+" "+own+"$")
}
