//go:build kafka && full

package compat

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestGoBack follows docs/reference/releases.md with data that the current build has written from the first start on. A transaction
// stays open across each change of the release.
func TestGoBack(t *testing.T) {
	settings := rig.Settings{"transaction.offset.commit.legacy": "allow"}
	for _, commit := range []string{rig.LatestRelease, releaseWithoutRefusals, releaseWithoutLogSamples, releaseWithoutWatch} {
		t.Run(commit, func(t *testing.T) {
			release := rig.BuildRelease(t, commit)
			t.Run("alone", func(t *testing.T) {
				b := rig.Kafka(t)
				goBack(t, b, rig.Alone(rig.NewGateway(b, settings)), release)
			})
			t.Run("quorum", func(t *testing.T) {
				b := rig.Kafka(t)
				goBack(t, b, rig.StartQuorum(b, settings), release)
			})
		})
	}
}

// TestGoBackToFixedLimits takes one node of a quorum back to 0.3.0, which does not follow the brokers' limits.
func TestGoBackToFixedLimits(t *testing.T) {
	release := rig.BuildRelease(t, releaseWithoutWatch)
	b := rig.StartBrokers(t, 1, rig.Settings{"offsets.retention.minutes": "43200", "transaction.max.timeout.ms": "3600000"})[0]
	c := rig.StartQuorum(b, nil)
	current, old := c.Nodes[0], c.Nodes[1]
	checked, _ := rig.Run(t, old.WithSettings("check")...) // it fails, because the ports are in use
	for _, m := range regexp.MustCompile(`(\S+)=(\S+)\s+\((from\s+broker|because\s+of)`).FindAllStringSubmatch(checked, -1) {
		old.Settings[m[1]] = m[2]
	}
	if old.Settings["offsets.retention.minutes"] != "43200" {
		t.Fatalf("the retention time is missing in:\n%s", checked)
	}
	old.Stop()
	old.Executable = release
	c.Start()

	c.TransferTo(old)
	_, _, err := old.Franz(t, append(rig.FranzRetries(), kgo.TransactionalID("slow"), kgo.TransactionTimeout(time.Hour))...).ProducerID(t.Context())
	rig.Check(t, err)

	c.TransferTo(current)
	downgrade := []string{"downgrade", "--to", "3.9", "--force", "--yes"}
	refusal, _ := current.Admin(downgrade...)
	rig.Expect(t, refusal, "runs kcoord 0.3.0 or older, .*: upgrade that node first")
	old.Stop()
	old.Executable = ""
	c.Start()
	rig.Retry(t, "the downgrade", func() error {
		_, err := current.Admin(downgrade...)
		return err
	})
}

func goBack(t *testing.T, b *rig.Broker, c *rig.Cluster, release string) {
	topic := b.NewTopic()
	watched, taken, own := topic+"-watched", topic+"-taken", topic+"-own"
	direct := kadm.NewClient(b.Direct.Franz(t, rig.FranzRetries()...))
	for _, group := range []string{watched, taken} {
		rig.Retry(t, "a commit at the broker", func() error {
			return direct.CommitAllOffsets(t.Context(), group, kadm.Offsets{topic: {0: {Topic: topic, At: 7, LeaderEpoch: -1}}})
		})
	}
	c.Start()
	awaitOutput(t, c, "7", "offsets", "history", watched)
	c.Admin("groups", "take", taken, "--yes")
	c.Admin("offsets", "reset", taken, "--all-topics", "--to-earliest", "--yes")
	dismissed := topic + "-dismissed"
	dismissDeletion(t, c, dismissed, topic)

	p, written := c.NewProducer(topic+"-producer", rig.V2), []string{"back", "forward"}
	for i, executable := range []string{release, ""} {
		offset := int64(100 + i)
		p.Write(topic, written[i])
		p.SendOffset(own, topic, offset)
		for _, n := range c.Nodes {
			n.Stop()
			n.Executable = executable
			c.Start()
		}
		p.Commit()
		if got := []int64{c.Offset(own, topic), c.Offset(taken, topic)}; !slices.Equal(got, []int64{offset, int64(i)}) {
			t.Errorf("after going %s, the groups have the offsets %v, want %d and %d", written[i], got, offset, i)
		}
		awaitOutput(t, c, "reset", "offsets", "history", taken)
		awaitOutput(t, c, watched, "groups", "list", "--owner", "broker")
		awaitOutput(t, c, taken, "groups", "list", "--owner", "kcoord")
		awaitOutput(t, c, "7", "groups", "restore", dismissed, "--dry-run")
		c.Commit(taken, topic, int64(i+1))
	}
	awaitOutput(t, c, "No", "groups", "dismiss", "--pattern", dismissed, "--dry-run")
	awaitOutput(t, c, "7", "offsets", "history", watched)
	if got := b.Committed(topic); !slices.Equal(got, written) {
		t.Errorf("committed records: %v, want %v", got, written)
	}
}

// dismissDeletion lets a tool delete a new group with the offset 7, and dismisses that accident.
func dismissDeletion(t *testing.T, c *rig.Cluster, group, topic string) {
	c.Commit(group, topic, 7)
	_, err := kadm.NewClient(c.Franz(t)).DeleteGroup(t.Context(), group)
	rig.Check(t, err)
	c.Admin("groups", "dismiss", group, "--yes")
}

// awaitOutput repeats a command until it prints a word.
func awaitOutput(t *testing.T, c *rig.Cluster, word string, args ...string) {
	t.Helper()
	rig.Await(t, word+" in the output of "+strings.Join(args, " "), func() bool {
		out, err := c.Leader().Admin(args...)
		return err == nil && slices.Contains(strings.Fields(out), word)
	})
}
