//go:build kafka

package kafkatest

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/codec/recordbin/recordtest"
	mv "github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// rollbackReport is the output of `kcoord downgrade --source`.
type rollbackReport struct {
	Verdict, From       string
	Steps               []string
	Records, Superseded int
	Topics              []struct {
		Name       string
		Partitions int
		Missing    []int
	}
	Losses, Ignored []struct {
		Type, What, Outcome             string
		Records, Superseded, Tombstones int
		Top                             []struct {
			Entity          string
			Records, Latest int
		}
	}
	FailedPartitions []struct {
		Log               string
		Partition, Offset int
		Names             []string
	} `json:"failed_partitions"`
	Damaged, Fatal []any
}

// checkRollback returns the report for a release. The exit code must be 0 if the rollback is safe, and 3 otherwise.
func checkRollback(t *testing.T, release string, sources ...string) (r rollbackReport) {
	t.Helper()
	args := []string{"downgrade", "--to", release, "-o", "json"}
	for _, source := range sources {
		args = append(args, "--source", source)
	}
	cmd := exec.CommandContext(t.Context(), rig.Executable(t), args...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	jsonErr, code := json.Unmarshal(out, &r), 0
	if len(r.Losses) > 0 || r.Verdict != "safe" {
		code = 3
	}
	if jsonErr != nil || cmd.ProcessState.ExitCode() != code {
		t.Fatalf("kcoord %s: %v: %s%s", args, errors.Join(err, jsonErr), &stderr, out)
	}
	return r
}

// findings counts the facts on which kcoord and an older Kafka must agree.
type findings map[string]int

func (f findings) addRecords(typeName, outcome string, records, tombstones int) {
	f[typeName+" "+outcome] += records
	f[typeName+" "+outcome+" as a tombstone"] += tombstones
}

func (r rollbackReport) findings() findings {
	f := findings{"records": r.Records}
	for _, l := range slices.Concat(r.Losses, r.Ignored) {
		switch {
		case l.Outcome == "skipped":
			f.addRecords(l.Type, "skipped", l.Records, l.Tombstones)
		case l.Outcome != "read":
			f.addRecords(l.Type, "fails", l.Records, l.Tombstones)
		}
	}
	for _, p := range r.FailedPartitions {
		f[fmt.Sprintf("%s-%d stops at offset", p.Log, p.Partition)] = p.Offset
	}
	return f
}

// readWithOldClasses returns the findings of a release of Kafka for each log folder in a folder.
func readWithOldClasses(t *testing.T, release, dir string) map[string]findings {
	folders, err := filepath.Glob(filepath.Join(dir, "*", "__*"))
	rig.Check(t, err)
	cmd := rig.Java(t.Context(), rig.Jars(t, release), append([]string{"testdata/OldReader.java"}, folders...)...)
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		t.Logf("%s", exit.Stderr)
	}
	rig.Check(t, err)
	all := map[string]findings{}
	for line := range strings.Lines(string(out)) {
		var (
			offset      int
			record      mv.Loss
			isTombstone bool
			outcome     string
		)
		folder, rest, _ := strings.Cut(line, "\t")
		_, err := fmt.Sscan(rest, &offset, &record.Type, &isTombstone, &outcome)
		rig.Check(t, err)
		set, partition := filepath.Base(filepath.Dir(folder)), filepath.Base(folder)
		if strings.HasPrefix(partition, mv.TransactionsLog.String()) {
			record.Log = mv.TransactionsLog
		}
		if all[set] == nil {
			all[set] = findings{}
		}
		f := all[set]
		f["records"]++
		switch {
		case outcome == "read", outcome == "skipped" && isTombstone: // skipping a tombstone loses nothing
		case isTombstone:
			f.addRecords(record.TypeName(), outcome, 1, 1)
		default:
			f.addRecords(record.TypeName(), outcome, 1, 0)
		}
		if _, hasFailed := f[partition+" stops at offset"]; outcome == "fails" && !hasFailed {
			f[partition+" stops at offset"] = offset
		}
	}
	return all
}

// TestRollbackReportAgreesWithOlderKafka compares the report with the classes of the last release before KIP-915, and of
// the first one with it.
func TestRollbackReportAgreesWithOlderKafka(t *testing.T) {
	dir := t.TempDir()
	rig.Check(t, os.CopyFS(dir, segmentSets(t)))
	for release, typical := range map[string]string{
		"3.4.0": "ConsumerGroupMetadataValue fails as a tombstone", "3.4.1": "ConsumerGroupMetadataValue skipped",
	} {
		t.Run(release, func(t *testing.T) {
			sets := readWithOldClasses(t, release, dir)
			if sets["4.4.0"][typical] == 0 {
				t.Errorf("Kafka's classes do not find %q: %v", typical, sets)
			}
			for set, want := range sets {
				if got := checkRollback(t, release, filepath.Join(dir, set)).findings(); !maps.Equal(got, want) {
					t.Errorf("set %s: kcoord finds\n%v\nand Kafka\n%v", set, got, want)
				}
			}
		})
	}
}

func segmentSets(t *testing.T) fs.FS {
	sets, err := fs.Sub(recordtest.Fixtures(t), "segments")
	rig.Check(t, err)
	return sets
}

// TestRollbackReportOfRunningBroker checks that a broker's address and its folder give the same report, also if the
// address is that of a sidecar.
func TestRollbackReportOfRunningBroker(t *testing.T) {
	s := startSidecar(t)
	topic, direct := s.newTopic("in").Name, s.broker.Direct
	name := "rollback-" + rand.Text()[:8]
	client := direct.Franz(t, kgo.TransactionalID(name))
	begin(t, client, topic, 0, "committed")
	end(t, client, kgo.TryCommit)
	for offset := range int64(2) {
		rig.Check(t, kadm.NewClient(client).CommitAllOffsets(t.Context(), name, kadm.Offsets{topic: {0: {Topic: topic, At: offset, LeaderEpoch: -1}}}))
	}
	// The report of a folder infers the numbers of partitions from the names. These make it exact, whatever other tests add.
	for i := range 12 {
		id := fmt.Sprint("census-", i)
		rig.Retry(t, "a commit", func() error { return direct.Commit(id, topic, 1) })
		_, _, err := direct.Franz(t, kgo.TransactionalID(id)).ProducerID(t.Context())
		rig.Check(t, err)
	}
	for _, epoch := range []int32{0, -1} { // join and leave
		req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		req.Group, req.MemberID, req.MemberEpoch, req.RebalanceTimeoutMillis = name, "m", epoch, 300_000
		req.SubscribedTopicNames, req.Topics = []string{topic}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		resp, err := req.RequestWith(t.Context(), client)
		rig.Check(t, err)
		rig.Check(t, kerr.ErrorForCode(resp.ErrorCode))
	}

	for _, c := range []struct{ release, source, finding string }{
		{"3.4.0", string(direct), "TransactionLogValue fails"},
		{"3.4.1", string(direct), "ConsumerGroupMetadataValue skipped"},
		{"3.4.0", string(s.Address), "OffsetCommitValue fails"},
	} {
		r := expectSameReports(t, c.release, c.source, s.broker.Settings["log.dirs"])
		if r.findings()[c.finding] == 0 {
			t.Errorf("the report of %s for %s lacks %q: %+v", c.source, c.release, c.finding, r)
		}
		if !strings.HasPrefix(r.From, "4.4-") {
			t.Errorf("%s has the metadata.version %q", c.source, r.From)
		}
	}
}

// expectSameReports compares the report of an address with that of the brokers' folders, and returns the first one. It
// retries, because the brokers write markers and expire members at any time.
func expectSameReports(t *testing.T, release, address string, folders ...string) (r rollbackReport) {
	t.Helper()
	rig.Retry(t, "the same reports", func() error {
		r = checkRollback(t, release, address)
		stored := checkRollback(t, release, folders...)
		stored.Verdict, stored.From, stored.Steps = r.Verdict, r.From, r.Steps
		if !reflect.DeepEqual(r, stored) {
			return fmt.Errorf("%s has\n%+v\nand the folders have\n%+v", address, r, stored)
		}
		return nil
	})
	return r
}

// TestRollbackThatKafkaRefuses checks the verdict for a finalized cluster, in which the advice to lower a feature would
// only do harm.
func TestRollbackThatKafkaRefuses(t *testing.T) {
	b := sharedBroker().For(t)
	name := "refused-" + rand.Text()[:8]
	client := b.Direct.Franz(t, kgo.TransactionalID(name))
	begin(t, client, b.NewTopic(), 0, "committed")
	end(t, client, kgo.TryCommit)

	r := checkRollback(t, "3.9.1", string(b.Direct))
	if r.Verdict != "impossible" || len(r.Steps) > 0 {
		t.Errorf("the report is %+v", r)
	}
	for _, l := range r.Losses {
		if l.What == "previousProducerId" {
			t.Errorf("no producer id has changed, but the report has %+v", l)
		}
	}
	out, _ := rig.Run(t, "downgrade", "--to", "3.9.1", "--source", string(b.Direct), "-o", "wide")
	rig.Expect(t, out, `\AA rollback to Kafka 3.9.1 is impossible: .* from 4.4-IV2 to 3.9-IV0`, `used transaction version 2, .*`+name)
	out, err := brokerFeatures(t, b, "downgrade", "--unsafe", "--dry-run", "--feature", "metadata.version=21")
	if err == nil {
		t.Errorf("Kafka would lower metadata.version: %s", out)
	}
	rig.Expect(t, out, `Unsupported metadata.version downgrade from 33 to 21`)
}

// brokerFeatures runs kafka-features against a broker.
func brokerFeatures(t *testing.T, b *rig.Broker, args ...string) (string, error) {
	return rig.Tool(t, "org.apache.kafka.tools.FeatureCommand", append([]string{"--bootstrap-server", string(b.Direct)}, args...)...)
}
