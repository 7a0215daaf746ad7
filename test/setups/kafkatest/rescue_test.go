//go:build kafka && full

package kafkatest

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	rescuedTopic      = "rescued"
	rescuedPartitions = 6 // of __consumer_offsets
)

// doomedCluster is a Kafka without kcoord. Each broker has two thirds of the partitions of __consumer_offsets.
type doomedCluster struct {
	t            *testing.T
	brokers      rig.Brokers
	acknowledged map[string]int64 // by group
}

// TestRescueOfKilledCluster imports the offsets from the folders of three killed brokers, one of which is stale. Before
// that, it compares the rollback report of the running cluster with that of its folders.
func TestRescueOfKilledCluster(t *testing.T) {
	c := &doomedCluster{t, rig.StartBrokers(t, 3, rig.Settings{
		"offsets.topic.num.partitions": fmt.Sprint(rescuedPartitions), "offsets.topic.replication.factor": "2",
		"transaction.state.log.num.partitions": "3",
	}), map[string]int64{}}
	first, second, stale := c.brokers[0], c.brokers[1], c.brokers[2]
	a, b, staleFolder := first.Settings["log.dirs"], second.Settings["log.dirs"], stale.Settings["log.dirs"]
	first.CreateTopic(rescuedTopic, 1, 3)
	c.commitEverywhere(1)
	c.transact("early", 1)
	beforeStop := maps.Clone(c.acknowledged)
	if r := expectSameReports(t, "3.4.0", string(second.Direct), a, b, staleFolder); len(r.FailedPartitions) <= rescuedPartitions {
		t.Errorf("Kafka 3.4.0 cannot load any of these partitions, but the report is %+v", r)
	}

	stale.Stop() // its partitions get new leaders
	c.commitEverywhere(2)
	expectSameReports(t, "3.4.0", string(second.Direct), staleFolder, a, b)
	c.transact("late", 2) // the brokers may die before they have written the last markers
	first.Kill()
	second.Kill()

	for name, folders := range map[string][]string{"stale first": {staleFolder, a, b}, "stale last": {a, b, staleFolder}} {
		t.Run(name, func(t *testing.T) {
			out, offsets := importFolders(t, folders...)
			if !maps.Equal(offsets, c.acknowledged) || strings.Contains(out, "Missing") {
				t.Errorf("kcoord has\n%v\nand Kafka has acknowledged\n%v\n%s", offsets, c.acknowledged, out)
			}
			rig.Expect(t, out, `Left out: the offsets in open transactions of 4 groups \("early-open-v1", "early-open-v2", "late-open-v1", "late-open-v2"\)`)
		})
	}
	t.Run("stale alone", func(t *testing.T) {
		var missing []string
		for p := range rescuedPartitions {
			if _, err := os.Stat(filepath.Join(staleFolder, fmt.Sprint("__consumer_offsets-", p))); err != nil {
				missing = append(missing, fmt.Sprint(p))
			}
		}
		maps.DeleteFunc(beforeStop, func(group string, _ int64) bool {
			return slices.Contains(missing, fmt.Sprint(coordinator.ShardOf(group, rescuedPartitions)))
		})
		out, offsets := importFolders(t, staleFolder)
		if !maps.Equal(offsets, beforeStop) {
			t.Errorf("kcoord has\n%v\nand the stopped broker had\n%v\n%s", offsets, beforeStop, out)
		}
		rig.Expect(t, out, `Missing: __consumer_offsets has 6 partitions, but no folder has partitions `+strings.Join(missing, "[,-]")+`\.`)
	})
}

// importFolders imports into an empty kcoord. It returns the output as one line, and the offsets of all groups.
func importFolders(t *testing.T, folders ...string) (out string, offsets map[string]int64) {
	target := rig.Dev(t)
	target.CreateTopic(rescuedTopic, 1, 1)
	out = outputOf(t)(target.Dev.Admin(slices.Concat([]string{"offsets", "import", "--yes", "--from"}, folders)...))
	groups, err := kadm.NewClient(target.Direct.Franz(t)).ListGroups(t.Context())
	rig.Check(t, err)
	offsets = map[string]int64{}
	for group := range groups {
		offsets[group], err = target.Direct.Offset(group, rescuedTopic)
		rig.Check(t, err)
	}
	return strings.Join(strings.Fields(out), " "), offsets
}

func (c *doomedCluster) client(options ...kgo.Opt) *kgo.Client {
	return c.brokers[0].Direct.Franz(c.t, append(options, kgo.RetryTimeout(time.Minute), kgo.RequestRetries(600),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }))...)
}

func (c *doomedCluster) commit(client *kgo.Client, group string, offset int64) {
	rig.Retry(c.t, "a commit of "+group, func() error {
		return kadm.NewClient(client).CommitAllOffsets(c.t.Context(), group, kadm.Offsets{rescuedTopic: {0: {At: offset, LeaderEpoch: -1}}})
	})
	c.acknowledged[group] = offset
}

// commitEverywhere commits for so many groups that each partition gets some.
func (c *doomedCluster) commitEverywhere(round int64) {
	client := c.client()
	for i := range int64(36) {
		c.commit(client, fmt.Sprint("group-", i), 100*round+i)
	}
}

// transact adds an open, an aborted and a committed transaction in each transaction version. Each one has its own group,
// which gets an ordinary commit first.
func (c *doomedCluster) transact(prefix string, round int64) {
	for _, end := range []string{"open", "aborted", "committed"} {
		for version, requests := range map[rig.TransactionVersion]*kversion.Versions{rig.V1: kversion.V3_7_0(), rig.V2: kversion.V4_0_0()} {
			name, offset := fmt.Sprintf("%s-%s-v%d", prefix, end, version), 1000*round
			client := c.client(kgo.TransactionalID(name), noTimeout, kgo.MaxVersions(requests))
			c.commit(client, name, round)
			id, epoch, err := client.ProducerID(c.t.Context())
			rig.Check(c.t, err)
			rig.Retry(c.t, "the offset in "+name, func() error {
				if version == rig.V1 {
					add := &kmsg.AddOffsetsToTxnRequest{TransactionalID: name, ProducerID: id, ProducerEpoch: epoch, Group: name}
					if resp, err := add.RequestWith(c.t.Context(), client); err != nil || resp.ErrorCode != 0 {
						return fmt.Errorf("AddOffsetsToTxn: %+v: %w", resp, err)
					}
				}
				resp, err := (&kmsg.TxnOffsetCommitRequest{
					TransactionalID: name, ProducerID: id, ProducerEpoch: epoch, Group: name, Generation: -1,
					Topics: []kmsg.TxnOffsetCommitRequestTopic{
						{Topic: rescuedTopic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}},
					},
				}).RequestWith(c.t.Context(), client)
				if err != nil {
					return err
				}
				return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
			})
			if end == "open" {
				continue
			}
			req := &kmsg.EndTxnRequest{TransactionalID: name, ProducerID: id, ProducerEpoch: epoch, Commit: end == "committed"}
			rig.Retry(c.t, "the end of "+name, func() error {
				resp, err := req.RequestWith(c.t.Context(), client)
				if err != nil {
					return err
				}
				return kerr.ErrorForCode(resp.ErrorCode)
			})
			if req.Commit {
				c.acknowledged[name] = offset
			}
		}
	}
}
