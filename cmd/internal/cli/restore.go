package cli

import (
	"cmp"
	"fmt"
	"time"

	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/cmd/internal/datafolder/backup"
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/internal/text/table"
)

// FactLine returns an indented line with a name and its formatted value. The values of consecutive lines are aligned.
func FactLine(name, format string, args ...any) string {
	return fmt.Sprintf("  %-18s %s\n", name, table.Plain(fmt.Sprintf(format, args...)))
}

// UTCTime formats a time in UTC, in whole seconds.
func UTCTime(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }

// ContentsText describes the contents of a backup or a data folder, one fact per line.
func ContentsText(c backup.Contents) string {
	return FactLine("Groups", "%d", c.Groups) + FactLine("Offsets", "%d", c.Offsets) +
		FactLine("Transactional ids", "%d", c.TransactionalIDs) + FactLine("metadata.version", "%s", cmp.Or(c.MetadataVersion, "not finalized"))
}

// TiedBrokersWarning is printed wherever a restore tells the operator to stop kcoord.
const TiedBrokersWarning = "If kcoord stays stopped, the guard also stops each broker that is tied to kcoord."

// NewQuorumWarning is shown before a node begins a new quorum with old data.
const NewQuorumWarning = "This node becomes the only voter of a new quorum. Stop all other nodes first:\notherwise the old quorum keeps serving clients.\n" + TiedBrokersWarning

// RejoinAdvice says how other nodes join a new quorum.
func RejoinAdvice(clusterID string) string {
	return "Use " + shell.Command("--cluster-id %s", clusterID) + " in the start scripts of all nodes.\n" +
		"On each other node, keep the old data folder under another name.\nThen format that node, start it, and make it a voter:\n  " +
		shell.Command("kcoord storage format --data DIR --set quorum.node.id=ID \\\n    --cluster-id %s --no-initial-controllers", clusterID) +
		"\n  kcoord quorum add ID\nWith quorum.auto.join.enable, leave out the last command.\n"
}

// NewQuorum identifies the only voter of a restored or recovered quorum.
type NewQuorum struct {
	ClusterID   string `yaml:"cluster_id"`
	NodeID      int32  `yaml:"node_id"`
	DirectoryID string `yaml:"directory_id"`
}

// NewQuorumOf returns the cluster id, node id and directory id of a membership. It returns nil if m is nil, which means that
// kcoord runs without a quorum.
func NewQuorumOf(m *datafolder.Membership) *NewQuorum {
	if m == nil {
		return nil
	}
	return &NewQuorum{m.ClusterID, m.NodeID, datafolder.FormatUUID(m.DirectoryID)}
}

// AfterStart tells the operator what to do after the first start with a restored folder.
const AfterStart = "Then restart transactional producers that are still running, and run kcoord txns in-doubt.\n" +
	"Consumers may keep running. They continue from the broker's offsets if those are newer.\n"

// NextSteps says how to put a restored folder into service. m is nil for a single kcoord.
func NextSteps(m *datafolder.Membership, wasStatic bool, afterStart string) string {
	if m == nil {
		return "Stop the old kcoord if it still runs, and start kcoord with this folder.\n" + TiedBrokersWarning + "\n" + afterStart
	}
	text := fmt.Sprintf("Node %d is the only voter of the new quorum %s.\n", m.NodeID, m.ClusterID)
	if wasStatic {
		text += "The new quorum is dynamic: replace quorum.voters with quorum.bootstrap.servers on all nodes.\n"
	}
	return text + "Start it when all old nodes are stopped.\n" + TiedBrokersWarning + "\n" + afterStart + RejoinAdvice(m.ClusterID)
}
