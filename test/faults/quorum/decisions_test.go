//go:build kafka

package quorum

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

var offsetsWithoutMember = rig.Settings{"transaction.offset.commit.legacy": "allow"}

// downgrade goes to a version whose records have neither topic ids nor a producer's previous epoch.
func downgrade(c *rig.Cluster) { c.Admin("downgrade", "--to", "3.9", "--force") }

func expectCommitted(t *testing.T, b *rig.Broker, topic string, want ...string) {
	t.Helper()
	if got := b.Committed(topic); !slices.Equal(got, want) {
		t.Errorf("the committed records are %q, want %q", got, want)
	}
}

func failOver(c *rig.Cluster) {
	c.Leader().Kill()
	c.Start()
}

// payAndFailOver commits a record and an offset, and kills the leader before the marker reaches the broker. Both must
// stay committed.
func payAndFailOver(t *testing.T, b *rig.Broker, c *rig.Cluster, payer *rig.Producer) {
	t.Helper()
	payments := b.NewTopic()
	payer.Write(payments, "paid")
	payer.SendOffset(group, payments, 42)
	markers := b.Proxy.Stall(kmsg.WriteTxnMarkers.Int16())
	payer.Commit()
	markers.Held()
	expectOffset(t, c, payments, 42)
	c.Leader().Kill()
	markers.Discard()
	expectCommitted(t, b, payments, "paid")
	expectOffset(t, c, payments, 42)
}

// An abort after an election puts its partition in doubt. After a downgrade, it must not look like a restore, and the
// producer keeps its epoch.
func TestFalseRestore(t *testing.T) {
	b := rig.Kafka(t)
	topic, c := b.NewTopic(), rig.StartQuorum(b, offsetsWithoutMember)
	idle := c.NewProducer("idle", rig.V1)
	idle.Write(topic, "aborted")
	failOver(c)
	idle.Abort()
	expectCommitted(t, b, topic)
	downgrade(c)

	bystander := c.NewProducer("bystander", rig.V1)
	payAndFailOver(t, b, c, c.NewProducer("payer", rig.V1))
	bystander.Write(topic, "not fenced")
	bystander.Commit()
	idle.Write(topic, "same epoch")
	idle.Commit()
	expectCommitted(t, b, topic, "not fenced", "same epoch")
}

// At transaction.version 0, a record arrives after an election and its abort. The producer's next transaction must commit
// without that record.
func TestLateRecord(t *testing.T) {
	b := rig.Kafka(t)
	topic, c := b.NewTopic(), rig.StartQuorum(b, offsetsWithoutMember)
	downgrade(c)
	payer := c.NewProducer("payer", rig.V1)
	payer.Write(topic, "aborted")
	late := b.Proxy.Hold(kmsg.Produce.Int16())
	rig.Await(t, "the proxy to hold the record back", func() bool {
		return payer.WriteOnce(c.Leader().Address, topic, "late") != nil && late.IsHeld()
	})
	failOver(c)
	payer.Abort()
	expectCommitted(t, b, topic)
	late.Arrive()
	awaitEndOfEpoch(t, payer, c.Leader(), topic)

	payer.BumpEpoch()
	payer.Write(topic, "committed")
	payAndFailOver(t, b, c, payer)
	expectCommitted(t, b, topic, "committed")
}

// awaitEndOfEpoch waits until a write gets the error that makes clients request their next epoch.
func awaitEndOfEpoch(t *testing.T, p *rig.Producer, through *rig.Node, topic string) {
	t.Helper()
	rig.Await(t, "the end of the epoch", func() bool {
		err := p.WriteOnce(through.Address, topic, "in the old epoch")
		if err == nil {
			t.Fatalf("%s lets the producer keep its epoch", through)
		}
		return errors.Is(err, kerr.UnknownProducerID)
	})
}

// A client writes with Produce 12, and aborts with EndTxn 2 while its record is on its way to the broker. Its next
// transaction must not commit that record.
func TestLateRecordOfMixedVersions(t *testing.T) {
	b := rig.Kafka(t)
	c := rig.StartQuorum(b, rig.Settings{"quorum.fetch.timeout.ms": "60000"}) // an election would put the partition in doubt, too
	abortBeforeRecord := func(name string, through *rig.Node) {
		topic, p := b.NewTopic(), c.NewProducer(name, rig.Mixed)
		c.Do("the first record", func(*rig.Node) error { return p.WriteOnce(through.Address, topic, "aborted") })
		late := b.Proxy.Hold(kmsg.Produce.Int16())
		rig.Await(t, "the proxy to hold the record back", func() bool {
			return p.WriteOnce(through.Address, topic, "late") != nil && late.IsHeld()
		})
		p.Abort()
		expectCommitted(t, b, topic)
		late.Arrive()
		awaitEndOfEpoch(t, p, through, topic)
		p.BumpEpoch()
		p.Write(topic, "committed")
		p.Commit()
		expectCommitted(t, b, topic, "committed")
	}
	abortBeforeRecord("at-leader", c.Leader())
	abortBeforeRecord("at-follower", c.Others(c.Leader())[0])
	downgrade(c)
	abortBeforeRecord("with-version-0", c.Others(c.Leader())[0])
}

// A checkpoint contains an acknowledged commit whose marker was not written yet.
func TestRestoreDecided(t *testing.T) {
	b := rig.Kafka(t)
	topic, c := b.NewTopic(), rig.StartQuorum(b, nil)
	payer := c.NewProducer("payer", rig.V2)
	payer.Write(topic, "paid")
	markers := b.Proxy.Stall(kmsg.WriteTxnMarkers.Int16())
	payer.Commit()
	markers.Held()
	downgrade(c)
	n := c.Leader()
	c.Kill()
	markers.Discard()

	checkpoints, _ := filepath.Glob(filepath.Join(n.Data(), "downgrades", "*", "checkpoint"))
	if len(checkpoints) == 0 {
		t.Fatal("the downgrade took no checkpoint")
	}
	rig.MustRun(t, "downgrade", "restore", checkpoints[0], "--yes")
	n.Start()
	expectCommitted(t, b, topic, "paid")
}

// The next transaction begins while the operator reads the plan. In version 1, it has the same epoch.
func TestAbortNext(t *testing.T) {
	b := rig.Kafka(t)
	topic, c := b.NewTopic(), rig.StartQuorum(b, rig.Settings{"quorum.fetch.timeout.ms": "60000"}) // the command needs the same leader until its end
	app := c.NewProducer("app", rig.V1)
	app.Write(topic, "aborted")
	markers := b.Proxy.Stall(kmsg.WriteTxnMarkers.Int16())
	app.Abort()
	answer := c.Leader().Prompt("txns", "abort", "app")
	markers.Release()
	app.Write(topic, "next")

	if out := answer("y"); !strings.Contains(out, "has ended") {
		t.Errorf("the command does not say that the transaction has ended: %s", out)
	}
	app.Commit()
	expectCommitted(t, b, topic, "next")
}
