package main

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/kcoord/kcoord/cmd/internal/backup"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/table"
)

type backupRestoreCommand struct {
	backupInput
	storageFlags
}

// newQuorum identifies the only voter of a restored or recovered quorum.
type newQuorum struct {
	ClusterID   string `yaml:"cluster_id"`
	NodeID      int32  `yaml:"node_id"`
	DirectoryID string `yaml:"directory_id"`
}

func newQuorumOf(m *datafolder.Membership) *newQuorum {
	if m == nil {
		return nil
	}
	return &newQuorum{m.ClusterID, m.NodeID, datafolder.FormatUUID(m.DirectoryID)}
}

// nextSteps says how to put a restored folder into service. m is nil for a single kcoord.
func nextSteps(m *datafolder.Membership, wasStatic bool) string {
	if m == nil {
		return "Stop the old kcoord if it still runs, and start kcoord with this folder.\nThen restart transactional producers that are still running.\n"
	}
	text := fmt.Sprintf("Node %d is the only voter of the new quorum %s.\n", m.NodeID, m.ClusterID)
	if wasStatic {
		text += "The new quorum is dynamic: replace quorum.voters with quorum.bootstrap.servers on all nodes.\n"
	}
	return text + "Start it when all old nodes are stopped.\nThen restart transactional producers that are still running.\n" + fmt.Sprintf(rejoinAdvice, m.ClusterID)
}

// Run makes a new data folder from the backup.
func (r *backupRestoreCommand) Run(ctx context.Context) error {
	c, err := r.load()
	if err != nil {
		return err
	}
	node, err := restoredNode(c)
	if err != nil {
		return err
	}
	if err := datafolder.CheckUnused(c.Data); err != nil {
		return err
	}
	if r.size() > 0 { // a stream is verified while it is staged
		if _, err := r.verify(ctx); err != nil {
			return err
		}
	}
	var d backup.Description
	var m *datafolder.Membership
	err = r.read(ctx, "restoring", func(in io.Reader) (err error) {
		d, m, err = datafolder.RestoreBackup(c.Data, in, node)
		return err
	})
	if err != nil {
		return err
	}
	text := fmt.Sprintf("Restored the backup of %s into %s.\n%s", utcTime(d.Saved), table.Plain(c.Data), contentsText(d.Contents))
	if d.Shards != c.Shards || d.TxnShards != c.TxnShards {
		text += fmt.Sprintf("The folder needs the settings %s=%d and %s=%d.\n", datafolder.ShardsFile, d.Shards, datafolder.TxnShardsFile, d.TxnShards)
	}
	return printResult(os.Stdout, r.Output, struct {
		Backup    backup.Description `yaml:"backup"`
		NewQuorum *newQuorum         `yaml:"new_quorum"`
	}{d, newQuorumOf(m)}, text+nextSteps(m, len(c.Quorum.Voters) > 0))
}

// restoredNode returns the id of the new quorum's first node, or -1 if the settings are those of a single kcoord.
func restoredNode(c config.Config) (int32, error) {
	switch q := c.Quorum; {
	case q.NodeID >= 0 || q.Listen == "":
		return int32(q.NodeID), nil
	case c.NodeID < 0:
		return 0, usererror.Errorf("quorum.listen is set: set the id of this node with --set quorum.node.id=NUMBER")
	}
	return int32(c.NodeID), nil // as in kcoord storage format
}
