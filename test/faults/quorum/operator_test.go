//go:build kafka

package quorum

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func admin(t *testing.T, c *rig.Cluster, args ...string) string {
	t.Helper()
	out, err := c.Leader().Admin(args...)
	if err != nil {
		t.Fatalf("%s: %v\n%s", args, err, out)
	}
	return out
}

// A job dies between a checkpoint and its commit. The operator is warned of an abort, and commits. The restored job repeats
// that commit.
func TestOperatorCommitsACheckpoint(t *testing.T) {
	b := rig.Kafka(t)
	c := rig.StartQuorum(b, nil)
	play := func(id string, version rig.TransactionVersion) {
		topic, job := b.NewTopic(), c.NewProducer(id, version)
		job.Write(topic, "checkpoint")
		described, err := rig.Ask[*kmsg.DescribeTransactionsResponse](c.Leader().Address, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}})
		rig.Check(t, err)
		rig.Expect(t, admin(t, c, "txns", "abort", id, "-o", "wide"), `(?m)^`+topic+` +0 +0$`, `checkpoint of Flink`, `kcoord txns commit`)

		answer := c.Leader().Prompt("txns", "commit", id)
		job.Write(topic, "later")
		rig.Expect(t, answer("y"), `has changed since the plan`)
		admin(t, c, "txns", "commit", id, "--yes")
		failOver(c)
		expectCommitted(t, b, topic, "checkpoint", "later")

		p := described.TransactionStates[0]
		for _, v := range []int16{2, 5} {
			c.Do("the repeated commit", func(leader *rig.Node) error {
				resp, err := rig.Ask[*kmsg.EndTxnResponse](leader.Address,
					&kmsg.EndTxnRequest{Version: v, TransactionalID: id, ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, Commit: true})
				if err == nil && resp.ErrorCode != kerr.ProducerFenced.Code {
					err = fmt.Errorf("EndTxn %d gets code %d", v, resp.ErrorCode)
				}
				return err
			})
		}
		next := c.NewProducer(id, version)
		next.Write(topic, "next")
		next.Commit()
		expectCommitted(t, b, topic, "checkpoint", "later", "next")
	}
	play("v1", rig.V1)
	play("v2", rig.V2)
	downgrade(c)
	play("v0", rig.V1)
}

// Commits are acknowledged, and the disk is lost before their markers. One of the ids is newer than the backup.
func TestRestoreAbortsNoCommit(t *testing.T) {
	b := rig.Kafka(t)
	n := rig.NewGateway(b, nil)
	c := rig.Alone(n)
	c.Start()
	topic, file := b.NewTopic(), filepath.Join(t.TempDir(), "backup")
	v1, v2, unfinished := c.NewProducer("v1", rig.V1), c.NewProducer("v2", rig.V2), c.NewProducer("unfinished", rig.V2)
	v2.Write(topic, "v2")
	c.Admin("backup", "save", file)
	v1.Write(topic, "v1")
	newer := c.NewProducer("newer", rig.V2)
	newer.Write(topic, "newer")
	unfinished.Write(topic, "unfinished")
	markers := b.Proxy.Stall(kmsg.WriteTxnMarkers.Int16())
	for _, p := range []*rig.Producer{v1, v2, newer} {
		p.Commit()
	}
	markers.Held()
	n.LoseDisk()
	markers.Discard()
	rig.MustRun(t, "backup", "restore", file, "--data", n.Data())
	c.Start()

	restarted := c.NewProducer("v1", rig.V1)
	restarted.Write(topic, "restarted")
	restarted.Commit()
	rig.Expect(t, admin(t, c, "status"), `4 transactions in doubt`)
	slow := b.Proxy.Stall(kmsg.DescribeProducers.Int16())
	rig.Expect(t, admin(t, c, "status"), `4 transactions in doubt`)
	slow.Release()
	rig.Expect(t, admin(t, c, "txns", "find-hanging", "-o", "wide"), topic)
	list := admin(t, c, "txns", "in-doubt", "-o", "wide")
	for _, id := range []string{"v1", "-"} { // the first has a new producer, and the second is newer than the backup
		row := regexp.MustCompile(`(?m)^` + id + ` +(\d+) `).FindStringSubmatch(list)
		if row == nil {
			t.Fatalf("the list lacks the id %q:\n%s", id, list)
		}
		admin(t, c, "txns", "commit", "--producer-id", row[1], "--yes")
	}
	admin(t, c, "txns", "commit", "v2", "--yes")
	rig.Expect(t, admin(t, c, "txns", "abort", "--in-doubt", "--yes"), `Aborted 1 transaction\.`)
	expectCommittedInAnyOrder(t, b, topic, "newer", "restarted", "v1", "v2")
	if out := admin(t, c, "status"); strings.Contains(out, "in doubt") {
		t.Error(out)
	}
}

// The survivor's log ends with an ongoing transaction. The lost majority may have committed it.
func TestRecoveryAbortsNoTransaction(t *testing.T) {
	b := rig.Kafka(t)
	topic, c := b.NewTopic(), rig.StartQuorum(b, nil)
	c.NewProducer("payer", rig.V2).Write(topic, "paid")
	c.AwaitReplication()
	survivor := c.Others(c.Leader())[0]
	for _, n := range c.Others(survivor) {
		n.LoseDisk()
	}
	survivor.Stop()
	rig.MustRun(t, survivor.WithSettings("quorum", "recover", "--yes")...)
	survivor.Start()
	rig.Expect(t, admin(t, c, "txns", "in-doubt"), `(?m)^payer `)
	admin(t, c, "txns", "commit", "payer", "--yes")
	expectCommitted(t, b, topic, "paid")
}

// The order of the markers decides the order in which rig.Broker lists the records.
func expectCommittedInAnyOrder(t *testing.T, b *rig.Broker, topic string, want ...string) {
	t.Helper()
	if got := slices.Sorted(slices.Values(b.Committed(topic))); !slices.Equal(got, want) {
		t.Errorf("the committed records are %q, want %q", got, want)
	}
}
