package backups

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/cmd/internal/datafolder/backup"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/table"
)

type restoreCommand struct {
	backupInput
	cli.StorageFlags
}

// Run makes a data folder from a backup or a snapshot.
func (r *restoreCommand) Run(ctx context.Context) error {
	c, err := r.Load()
	if err != nil {
		return err
	}
	restore, source := r.restoreFile, "backup"
	if r.File != "-" && datafolder.IsSnapshot(r.File) {
		restore, source = r.restoreSnapshot, "snapshot"
	}
	d, m, err := restore(ctx, c)
	if err != nil {
		return err
	}
	text := fmt.Sprintf("Restored the %s of %s into %s.\n%s", source, cli.UTCTime(d.Saved), table.Plain(c.Data), d.contentsText())
	if d.Shards != c.Shards || d.TxnShards != c.TxnShards {
		text += fmt.Sprintf("The folder needs the settings %s=%d and %s=%d.\n", datafolder.ShardsFile, d.Shards, datafolder.TxnShardsFile, d.TxnShards)
	}
	return cli.PrintResult(os.Stdout, r.Output, struct {
		Backup    backup.Description `yaml:"backup"`
		NewQuorum *cli.NewQuorum     `yaml:"new_quorum"`
	}{d.Description, cli.NewQuorumOf(m)}, text+cli.NextSteps(m, len(c.Quorum.Voters) > 0, afterStart(d.Contents)))
}

func (r *restoreCommand) restoreFile(ctx context.Context, c config.Config) (d summary, m *datafolder.Membership, err error) {
	node, err := restoredNode(c)
	if err != nil {
		return d, nil, err
	}
	if err := datafolder.CheckUnused(c.Data); err != nil {
		return d, nil, err
	}
	if r.size() > 0 { // verify a file first; a stream can be read only once, so it is verified during the restore
		if d, err = r.verify(ctx); err != nil {
			return d, nil, err
		}
	}
	err = r.read(ctx, "restoring", func(in io.Reader) (err error) {
		d.Description, m, err = datafolder.RestoreBackup(c.Data, in, node)
		return err
	})
	return d, m, err
}

func (r *restoreCommand) restoreSnapshot(_ context.Context, c config.Config) (d summary, m *datafolder.Membership, err error) {
	node := int32(c.Quorum.NodeID)
	if !datafolder.IsFormatted(c.Data) || datafolder.CheckUnused(c.Data) == nil { // a new or unused folder needs a node id from the settings; a used one stores its own
		if node, err = restoredNode(c); err != nil {
			return d, nil, err
		}
	}
	d.Description, m, err = datafolder.RestoreSnapshot(c.Data, r.File, node)
	return d, m, err
}

// afterStart returns the advice on what to do about clients after the first start. It is empty for a backup without groups and
// transactional ids, such as one of kcoord watch.
func afterStart(c backup.Contents) string {
	if c.Groups == 0 && c.TransactionalIDs == 0 {
		return ""
	}
	return cli.AfterStart
}

// restoredNode returns the id of the new quorum's first node, or -1 if the settings describe a kcoord without a quorum.
func restoredNode(c config.Config) (int32, error) {
	switch q := c.Quorum; {
	case q.NodeID >= 0 || q.Listen == "":
		return int32(q.NodeID), nil
	case c.NodeID < 0:
		return 0, usererror.Errorf("quorum.listen is set: set the id of this node with --set quorum.node.id=NUMBER")
	}
	return int32(c.NodeID), nil // fall back to node.id, as kcoord storage format does
}
