//go:build kafka && full

package compat

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestGoBack follows docs/operate/upgrade.md with data that the current build has written from the first start on. A transaction
// stays open across each change of the release.
func TestGoBack(t *testing.T) {
	settings := rig.Settings{"transaction.offset.commit.legacy": "allow"}
	release := rig.BuildRelease(t, rig.LatestRelease)
	t.Run("alone", func(t *testing.T) {
		b := rig.Kafka(t)
		goBack(t, b, rig.Alone(rig.NewGateway(b, settings)), release)
	})
	t.Run("quorum", func(t *testing.T) {
		b := rig.Kafka(t)
		goBack(t, b, rig.StartQuorum(b, settings), release)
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
