//go:build kafka && full

package adoption

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	offsetsTopic      = "__consumer_offsets"
	transactionsTopic = "__transaction_state"
)

// TestCheckAddsTwoCoordinatorBrokers uses the settings of docs/coordinator/sidecar.md. The cluster has had no transaction yet.
func TestCheckAddsTwoCoordinatorBrokers(t *testing.T) {
	s := startDataBrokers(t, 1, 2)
	s.useSettingsOfManual()
	s.Coordinators.Start()
	out, err := s.check()
	if commands := commandsIn(out); err != nil || commands != nil {
		t.Errorf("before the sidecars run, the check fails or prints commands:\n%s", out)
	}
	rig.Expect(t, unwrapped(out), "whether they have a sidecar: 3", "This sidecar does not respond")

	s.StartKcoord()
	s.awaitMetric("kcoord_replicas_without_sidecar 1")
	out, err = s.Kcoord.Leader().Admin("groups", "take", "group-0", "--yes")
	rig.Expect(t, fmt.Sprint(out, err), "exit status 3", "broker 1 has a replica of __consumer_offsets, but no sidecar")
	out, err = s.placeTopics("--dry-run")
	rig.Check(t, err)
	rig.Expect(t, out, "will be lifted", "pause briefly", "Nothing was changed")
	rig.Expect(t, s.followCheck(), "__consumer_offsets +move 6 of 6 +from 1 to 2", "__transaction_state +create 4")
	s.expectPreferredLeaders(offsetsTopic, map[int32]int{2: 3, 3: 3})
	s.expectPreferredLeaders(transactionsTopic, map[int32]int{2: 2, 3: 2})
	s.takeGroups()
	s.transact()

	// A replica moves back to the data broker.
	var back kadm.AlterPartitionAssignmentsReq
	back.Assign(offsetsTopic, 0, []int32{1})
	moved, err := s.admin.AlterPartitionAssignments(t.Context(), back)
	rig.Check(t, errors.Join(err, moved.Error()))
	s.awaitMetric("kcoord_replicas_without_sidecar 1")
	out, err = s.check()
	if err == nil {
		t.Errorf("the check passes:\n%s", out)
	}
	rig.Expect(t, unwrapped(out), "FAIL  These brokers have replicas of __consumer_offsets.* but are not behind a sidecar: 1")
	s.followCheck()
	s.awaitMetric("kcoord_replicas_without_sidecar 0")
	s.awaitMetric("kcoord_data_brokers 1")
	s.remove()
}

// TestCheckAddsOneCoordinatorBroker begins with a sidecar that serves only the clients' listener. Both topics exist, and
// have more replicas than there are coordinator brokers.
func TestCheckAddsOneCoordinatorBroker(t *testing.T) {
	s := startDataBrokers(t, 2, 1)
	s.transact()
	b, n := s.Coordinators[0], s.Kcoord.Nodes[0]
	between := s.Replication[b]
	port := between.Advertised[strings.LastIndex(between.Advertised, ":")+1:]
	between.Advertised = between.Address
	n.Settings["listeners"] = "PLAINTEXT://" + b.Client.Advertised
	delete(n.Settings, "listener.security.protocol.map")
	delete(n.Settings, "listener.name.replication.upstream")
	b.Start()

	out, _ := s.check()
	rig.Expect(t, unwrapped(out), `WARN  The inter-broker listener REPLICATION of some brokers \(3\) does not lead through a sidecar`)
	for _, m := range regexp.MustCompile(`(?m)^ {8}([\w.]+)(: |=)(.*)`).FindAllStringSubmatch(out, -1) {
		settings := n.Settings
		if m[2] == "=" {
			settings = b.Settings
		}
		settings[m[1]] = strings.ReplaceAll(m[3], "PORT", port)
	}
	b.Stop()
	b.Start()
	s.StartKcoord()

	rig.Expect(t, s.followCheck(), "__transaction_state +move 4 of 4 +from 2 to 1 +from 2 to 1")
	s.expectPreferredLeaders(offsetsTopic, map[int32]int{3: 6})
	s.takeGroups()
	s.transact()
}

// leftToBrokers spares the names that begin with "n", because the rig uses such a group to find kcoord's leader.
var leftToBrokers = rig.Settings{"broker.groups": "[^n].*", "broker.transactional.ids": ".*"}

// setUp is a cluster on its way to coordinator brokers.
type setUp struct {
	*rig.Site
	t       *testing.T
	admin   *kadm.Client // of a client that knows only a data broker
	offsets map[string]int64
	records int
}

// startDataBrokers returns a cluster with a topic and some groups. Its coordinator brokers are not started.
func startDataBrokers(t *testing.T, data, coordinators int) *setUp {
	factor, partitions := fmt.Sprint(data), rig.Settings{"offsets.topic.num.partitions": "6", "transaction.state.log.num.partitions": "4"}
	replication := rig.Settings{"offsets.topic.replication.factor": factor, "transaction.state.log.replication.factor": factor, "transaction.state.log.min.isr": factor}
	ofBrokers, ofKcoord := rig.Merge(replication, partitions), rig.Merge(leftToBrokers, partitions)
	s := &setUp{Site: rig.NewSplit(t, data, coordinators, ofBrokers, ofKcoord), t: t, offsets: map[string]int64{}}
	s.Data.Start()
	rig.Check(t, s.Data[0].Direct.CreateTopic("orders"))
	s.admin = kadm.NewClient(s.client())
	for i := range int64(8) {
		s.commit(fmt.Sprint("group-", i), 100+i)
	}
	return s
}

var neededByRig = regexp.MustCompile(`^(quorum\.|broker\.|data$|admin$|http$)`)

// useSettingsOfManual replaces the rig's settings with the page's, under the rig's names of listeners and its addresses.
func (s *setUp) useSettingsOfManual() {
	examples := rig.Examples(s.t, "docs/coordinator/sidecar.md", "Without `kcoord init`", 3) // the third installs the units
	for i, b := range s.Coordinators {
		n, between := s.Kcoord.Nodes[i], s.Replication[b]
		local := strings.NewReplacer(
			"CLIENT", b.Client.Name, "INTERNAL", between.Name, "internal", strings.ToLower(between.Name),
			"127.0.0.1:9092", b.Client.Address, "kc1:9192", b.Client.Advertised, "0.0.0.0:9192", b.Client.Advertised,
			"127.0.0.1:9091", between.Address, "kc1:9191", between.Advertised, "0.0.0.0:9191", between.Advertised,
			"broker.groups", "# broker.groups", "broker.transactional", "# broker.transactional", // the test changes them in Settings
		)
		maps.Copy(b.Settings, rig.SettingsIn(local.Replace(examples[0])))
		b.Settings["cordoned.log.dirs"] = "*"
		for _, name := range []string{"listeners", "advertised.listeners"} {
			b.Settings[name] += ",INTERNAL://" + string(b.Direct) // for the rig's own requests
		}
		file := filepath.Join(s.t.TempDir(), "node.yaml")
		rig.Check(s.t, os.WriteFile(file, []byte(strings.Replace(local.Replace(examples[1]), "/etc/kafka/server.properties", b.PropertiesFile(), 1)), 0o600))
		n.Flags = []string{"--config", file}
		maps.DeleteFunc(n.Settings, func(name, _ string) bool { return !neededByRig.MatchString(name) })
	}
}

func (s *setUp) client(options ...kgo.Opt) *kgo.Client {
	return rig.Address(s.Bootstrap()[0]).Franz(s.t, append(rig.FranzRetries(), options...)...)
}

func (s *setUp) commit(group string, offset int64) {
	s.t.Helper()
	s.offsets[group] = offset
	rig.Retry(s.t, "a commit of "+group, func() error {
		return s.admin.CommitAllOffsets(s.t.Context(), group, kadm.Offsets{"orders": {0: {Topic: "orders", At: offset, LeaderEpoch: -1}}})
	})
}

func (s *setUp) placeTopics(flags ...string) (string, error) {
	return rig.Run(s.t, append(s.Kcoord.Nodes[0].WithSettings("place-topics"), flags...)...)
}

func (s *setUp) check() (string, error) {
	return rig.Run(s.t, s.Kcoord.Nodes[0].WithSettings("check")...)
}

func unwrapped(out string) string { return strings.ReplaceAll(out, "\n      ", " ") }

func commandsIn(out string) (commands []string) {
	for _, m := range regexp.MustCompile(`(?m)^ {8}(.*)`).FindAllStringSubmatch(out, -1) {
		commands = append(commands, m[1])
	}
	return commands
}

// followCheck runs the command that the check prints, and waits until the check passes. It returns the command's output.
func (s *setUp) followCheck() string {
	s.t.Helper()
	var commands []string
	rig.Retry(s.t, "the check to print one command", func() error {
		out, _ := s.check()
		commands = commandsIn(out)
		if len(commands) != 1 {
			return errors.New(out)
		}
		return nil
	})
	placed, err := exec.CommandContext(s.t.Context(), "sh", "-c", `kcoord() { "$0" "$@"; }; `+commands[0], rig.Executable(s.t)).CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s: %v: %s", commands[0], err, placed)
	}
	rig.Retry(s.t, "the check to pass", func() error {
		out, err := s.check()
		if commandsIn(out) != nil || !strings.Contains(unwrapped(out), "verification of transactions is on, and reaches kcoord") {
			return errors.New(out)
		}
		return err
	})
	return string(placed)
}

func (s *setUp) expectPreferredLeaders(topic string, want map[int32]int) {
	s.t.Helper()
	rig.Retry(s.t, "the replicas of "+topic, func() error {
		m, err := kadm.NewClient(s.Data[0].Direct.Franz(s.t)).Metadata(s.t.Context(), topic)
		got := map[int32]int{}
		for _, p := range m.Topics[topic].Partitions {
			got[p.Replicas[0]]++
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("the brokers are preferred for %v partitions, want %v (%w)", got, want, err)
		}
		return nil
	})
}

// takeGroups moves all names to kcoord, and checks that a client finds its offsets there.
func (s *setUp) takeGroups() {
	s.t.Helper()
	s.Kcoord.Kill()
	for _, n := range s.Kcoord.Nodes {
		delete(n.Settings, "broker.groups")
		delete(n.Settings, "broker.transactional.ids")
	}
	s.Kcoord.Start()
	s.AwaitLayout()
	s.Kcoord.Admin("groups", "take", ".*", "--yes")
	owned, err := s.Kcoord.Leader().Admin("groups", "list", "--owner", "kcoord")
	rig.Check(s.t, err)
	for _, group := range slices.Sorted(maps.Keys(s.offsets)) {
		rig.Expect(s.t, owned, group)
		got, err := s.admin.FetchOffsets(s.t.Context(), group)
		if want := s.offsets[group]; err != nil || got["orders"][0].At != want {
			s.t.Errorf("%s has the offsets %v (%v), want %d", group, got, err, want)
		}
		s.commit(group, s.offsets[group]+1)
		if got := s.Kcoord.Offset(group, "orders"); got != s.offsets[group] {
			s.t.Errorf("after a commit of %d, kcoord has the offset %d for %s", s.offsets[group], got, group)
		}
	}
}

// remove follows the steps that take the coordinator brokers out of the cluster.
func (s *setUp) remove() {
	s.t.Helper()
	s.Kcoord.Kill()
	for _, n := range s.Kcoord.Nodes {
		maps.Copy(n.Settings, leftToBrokers)
	}
	s.Kcoord.Start()
	s.AwaitLayout()
	out, err := s.placeTopics("--back", "--yes")
	rig.Expect(s.t, fmt.Sprint(out, err), "exit status 3", `kcoord still owns \d+ groups`)
	s.Kcoord.Admin("groups", "give-back", ".*", "--yes")
	out, err = s.placeTopics("--back", "--yes")
	rig.Expect(s.t, fmt.Sprint(out, err), "exit status 3", "kcoord still owns transactional ids")
	s.Kcoord.Admin("txns", "give-back", ".*", "--now", "--yes")
	_, err = s.placeTopics("--back", "--yes")
	rig.Check(s.t, err)
	s.expectPreferredLeaders(offsetsTopic, map[int32]int{1: 6})
	s.expectPreferredLeaders(transactionsTopic, map[int32]int{1: 4})
	for _, b := range s.Coordinators {
		b.Stop()
	}
	s.Kcoord.Kill()
	for _, b := range s.Coordinators {
		unregister := rig.Java(s.t.Context(), rig.Jars(s.t, rig.KafkaVersion), "org.apache.kafka.tools.ClusterTool", "unregister", "--bootstrap-server", s.Bootstrap()[0], "--id", fmt.Sprint(b.ID))
		rig.Check(s.t, unregister.Run())
	}
	for group, want := range s.offsets {
		rig.Retry(s.t, "the offset of "+group, func() error {
			got, err := s.Data[0].Direct.Offset(group, "orders")
			if err == nil && got != want {
				s.t.Errorf("without kcoord, %s has the offset %d, want %d", group, got, want)
			}
			return err
		})
	}
	s.transact()
}

// transact commits a record with a new transactional id. The data broker accepts it only if its coordinator knows the id.
func (s *setUp) transact() {
	s.t.Helper()
	s.records++
	producer := s.client(kgo.TransactionalID(fmt.Sprint("producer-", s.records)))
	rig.Check(s.t, producer.BeginTransaction())
	rig.Check(s.t, producer.ProduceSync(s.t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	rig.Check(s.t, producer.EndTransaction(s.t.Context(), kgo.TryCommit))
	producer.Close()
}

func (s *setUp) awaitMetric(sample string) {
	s.t.Helper()
	for _, n := range s.Kcoord.Nodes {
		n.AwaitMetrics(sample)
	}
}
