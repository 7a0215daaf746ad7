//go:build kafka && full

package compat

import (
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestReleaseKeepsTheOwnerOfNewNames lets a node of the latest release lead a quorum that has stored who gets new groups. The
// release ignores that choice, but keeps it.
func TestReleaseKeepsTheOwnerOfNewNames(t *testing.T) {
	b := rig.Kafka(t)
	topic := b.NewTopic()
	direct := kadm.NewClient(b.Direct.Franz(t, rig.FranzRetries()...))
	rig.Retry(t, "the broker to coordinate", func() error { // the rig's own commits cannot create __consumer_offsets
		return direct.CommitAllOffsets(t.Context(), topic, kadm.Offsets{topic: {0: {Topic: topic, LeaderEpoch: -1}}})
	})
	c := rig.StartQuorum(b, rig.Settings{"offsets.mirror.enable": "false"})
	c.Commit("nobody", topic, 0) // the rig finds the leader with this group, so kcoord must keep it
	old, current := c.Nodes[0], c.Nodes[1]
	giveBackNewGroups(t, c, current)
	expectOwner := func(group, owner string) {
		t.Helper()
		c.Commit(topic+group, topic, 1)
		awaitOutput(t, c, topic+group, "groups", "list", "--owner", owner)
	}

	old.Stop()
	old.Executable = rig.BuildRelease(t, rig.LatestRelease)
	c.Start()
	c.TransferTo(current)
	expectOwner("-before", "broker")

	c.TransferTo(old)
	expectOwner("-old", "kcoord")
	c.Admin("backup", "save", filepath.Join(t.TempDir(), "kcoord.backup"))
	var plan string
	c.Do("a plan", func(*rig.Node) (err error) {
		plan, err = current.Admin("txns", "give-back", ".*", "--dry-run")
		return err
	})
	rig.Expect(t, plan, "only the setting broker.transactional.ids decides")

	old.Stop()
	old.Executable = ""
	c.Start()
	c.TransferTo(old)
	expectOwner("-after", "broker")
}

// giveBackNewGroups hands the new groups to the broker, and moves no existing one.
func giveBackNewGroups(t *testing.T, c *rig.Cluster, n *rig.Node) {
	conn, err := grpc.NewClient(n.Settings["admin"], grpc.WithTransportCredentials(insecure.NewCredentials()))
	rig.Check(t, err)
	defer conn.Close()
	c.Do("ApplyMoves", func(*rig.Node) error {
		stream, err := adminpb.NewMovesClient(conn).ApplyMoves(t.Context(), &adminpb.MovesRequest{To: "broker", NewGroups: true})
		if err == nil {
			_, err = stream.Recv()
		}
		return err
	})
}
