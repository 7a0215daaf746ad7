package quorum

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/mattn/go-isatty"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/quorumsetup"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

// StorageCommand is kcoord storage.
type StorageCommand struct {
	Format     storageFormatCommand `cmd:"" help:"Prepare a data folder for a node of a quorum. A kcoord that runs alone does not need this."`
	Info       storageInfoCommand   `cmd:"" help:"Show the ids of a data folder. They belong to kcoord's quorum, not to Kafka's cluster."`
	RandomUUID randomUUIDCommand    `cmd:"" name:"random-uuid" help:"Print a new cluster id, or a directory id for a quorum node's data folder."`
}

type storageFormatCommand struct {
	cli.StorageFlags
	ClusterID            string  `short:"t" placeholder:"ID" help:"Id of the quorum, the same on all nodes (default with --standalone: a new one)."`
	Standalone           bool    `short:"s" xor:"voters" help:"Begin a new quorum with this node as its only voter. Existing data is kept."`
	InitialControllers   *string `short:"I" xor:"voters" group:"Rarely needed:" placeholder:"LIST" help:"Begin a new quorum with these voters: ID@HOST:PORT:DIRECTORY-ID, separated by commas. Use the same list on all of them."`
	NoInitialControllers bool    `short:"N" xor:"voters" help:"Join an existing quorum as an observer."`
	Auto                 bool    `xor:"voters" help:"Join an existing quorum, or begin one if no node in quorum.bootstrap.servers has data. Do nothing if the folder is formatted. This lets all nodes use the same start script."`
	IgnoreFormatted      bool    `short:"g" help:"Do nothing if the folder is already formatted for this node."`
}

// Run formats a data folder.
func (f *storageFormatCommand) Run(ctx context.Context) error {
	c, err := f.Load()
	if err != nil {
		return err
	}
	m, err := f.membership(c)
	if err != nil {
		return err
	}
	existing, err := datafolder.ReadMembership(c.Data)
	if err != nil {
		return err
	}
	if existing != nil && (f.IgnoreFormatted || f.Auto) {
		if f.ClusterID != "" && existing.ClusterID != f.ClusterID {
			// The folder and --cluster-id name different quorums, and kcoord cannot tell which is the newer one. Refuse, because
			// the folder's quorum may have been replaced, and this node would then serve old offsets.
			return usererror.Errorf("the data folder %[1]s is formatted for node %[2]d of cluster %[3]s, but --cluster-id is %[4]s: "+
				"if you have recovered or restored another node, do not start this one (https://github.com/kcoord/kcoord/blob/main/docs/operate/backup.md#start-the-new-quorum); "+
				"otherwise use --cluster-id %[3]s and keep the folder, which may have the only copy of the data",
				c.Data, existing.NodeID, existing.ClusterID, f.ClusterID)
		}
		if existing.NodeID != m.NodeID {
			return usererror.Errorf("the data folder %[1]s is formatted for node %[2]d of cluster %[3]s, but this is node %[4]d: set quorum.node.id=%[2]d, or correct --data",
				c.Data, existing.NodeID, existing.ClusterID, m.NodeID)
		}
		fmt.Printf("%s is already formatted.\n", c.Data)
		return nil
	}
	if f.Auto && !datafolder.IsUsed(c.Data) {
		waiting := printChanges("waiting until the other nodes are formatted and run kcoord serve, because they may have the data")
		if m.InitialVoters, err = quorumsetup.Discover(ctx, c, m, waiting); err != nil {
			return err
		}
	}
	if err := datafolder.Format(c.Data, m); err != nil {
		return err
	}
	if datafolder.IsUsed(c.Data) {
		fmt.Printf("Formatted %s and kept its data.\n", c.Data)
	} else {
		fmt.Printf("Formatted %s.\n", c.Data)
	}
	if isatty.IsTerminal(os.Stdout.Fd()) { // kcoord init hides the ids
		fmt.Fprintln(os.Stderr, "These are the ids of kcoord's quorum (--cluster-id) and of this node (quorum.node.id), not Kafka's:")
	}
	return printMembership(m)
}

// printChanges returns a function that prints an error on stderr, unless its text is the same as in the previous call.
func printChanges(what string) func(reason error) {
	last := ""
	return func(reason error) {
		if text := usererror.OneLine(reason); text != last {
			last = text
			fmt.Fprintf(os.Stderr, "kcoord: %s: %s\n", what, text)
		}
	}
}

// membership returns the ids and the first voters that the flags and settings ask for.
func (f *storageFormatCommand) membership(c config.Config) (m datafolder.Membership, err error) {
	m = datafolder.Membership{
		ClusterID: f.ClusterID, NodeID: int32(c.Quorum.NodeID), DirectoryID: datafolder.RandomUUID(),
		Standalone: f.Standalone, Static: len(c.Quorum.Voters) > 0,
	}
	m.Joins = m.Static && f.NoInitialControllers
	if m.NodeID < 0 {
		m.NodeID = int32(c.NodeID)
	}
	if m.NodeID < 0 && f.Auto {
		m.NodeID = quorumsetup.NodeIDOfHost(c)
	}
	if m.ClusterID == "" && f.Standalone {
		m.ClusterID = datafolder.FormatUUID(datafolder.RandomUUID())
	}
	switch hasVoters := f.Standalone || f.InitialControllers != nil; {
	case f.Auto && (m.Static || len(c.Quorum.BootstrapServers) == 0 || c.Quorum.Listen == ""):
		return m, usererror.Errorf("--auto needs a dynamic quorum: set quorum.listen, and list all nodes in quorum.bootstrap.servers instead of quorum.voters")
	case m.Static && hasVoters:
		return m, usererror.Errorf("quorum.voters makes the quorum static: replace it with quorum.bootstrap.servers to use --standalone or --initial-controllers")
	case !m.Static && !hasVoters && !f.NoInitialControllers && !f.Auto:
		return m, usererror.Errorf("choose --standalone or --initial-controllers to begin a quorum, or --no-initial-controllers to join one; for a static quorum, set quorum.voters")
	case m.NodeID < 0:
		return m, usererror.Errorf("set the id of this node with --set quorum.node.id=NUMBER")
	case m.ClusterID == "":
		return m, usererror.Errorf("set the id of the quorum with --cluster-id: run kcoord storage info on one of its nodes, or kcoord storage random-uuid for a new quorum")
	case f.InitialControllers == nil:
		return m, nil
	case strings.Contains(*f.InitialControllers, "$"): // an unexpanded variable would be stored in the data folder as a host name
		return m, usererror.Errorf("--initial-controllers %q: kcoord does not expand variables: write the value itself", *f.InitialControllers)
	}
	if m.InitialVoters, err = datafolder.ParseVoters(*f.InitialControllers); err != nil {
		return m, usererror.Errorf("--initial-controllers: %w", err)
	}
	for _, v := range m.InitialVoters {
		if v.NodeID == m.NodeID {
			m.DirectoryID = v.DirectoryID
		}
	}
	return m, nil
}

type storageInfoCommand struct{ cli.StorageFlags }

// Run prints the ids of a data folder.
func (i *storageInfoCommand) Run() error {
	c, err := i.Load()
	if err != nil {
		return err
	}
	m, err := datafolder.ReadMembership(c.Data)
	if err != nil {
		return err
	}
	if m == nil {
		return cli.Refuse(fmt.Errorf("the data folder %s is not formatted for a quorum", c.Data))
	}
	return printMembership(*m)
}

func printMembership(m datafolder.Membership) error {
	_, err := fmt.Printf("cluster.id=%s\nnode.id=%d\ndirectory.id=%s\nquorum.initial.voters=%s\n",
		m.ClusterID, m.NodeID, datafolder.FormatUUID(m.DirectoryID), m.Voters())
	return err
}

type randomUUIDCommand struct{}

// Run prints a new id.
func (randomUUIDCommand) Run() error {
	_, err := fmt.Println(datafolder.FormatUUID(datafolder.RandomUUID()))
	return err
}
