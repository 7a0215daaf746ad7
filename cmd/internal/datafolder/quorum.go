package datafolder

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

// Membership identifies a formatted data folder in its quorum.
type Membership struct {
	ClusterID   string // the id of the quorum, which need not be that of the brokers
	NodeID      int32
	DirectoryID [16]byte

	// At most one of these fields is set. If none is set, the node joins an existing quorum. The fields matter only at the first
	// start; later, the voters come from the log.
	Standalone    bool // this node is the only voter
	Static        bool // the setting quorum.voters lists the voters
	InitialVoters []Voter

	Joins bool // only with Static: the quorum is expected to exist already
}

// Voters returns the first voters as meta.properties has them: a list, or "standalone", "static" or "none".
func (m Membership) Voters() string {
	switch {
	case m.Standalone:
		return standaloneVoters
	case m.Static:
		return staticVoters
	}
	return cmp.Or(formatVoters(m.InitialVoters), noVoters)
}

// ReadMembership returns nil if the folder is not formatted.
func ReadMembership(folder string) (*Membership, error) {
	meta, err := readMeta(folder)
	if err != nil || !meta.isFormatted() {
		return nil, err
	}
	if meta[restoreKey] != "" {
		return nil, usererror.Errorf("%s is being restored, or its restore was interrupted: finish `kcoord backup restore`, `kcoord downgrade restore` or `kcoord quorum recover` first", folder)
	}
	m, err := parseMembership(meta)
	if err != nil {
		return nil, usererror.Errorf("%s is damaged: %w: restore the file; replace this node's disk only if the quorum has a leader without it (https://github.com/kcoord/kcoord/blob/main/docs/operate/quorum.md)", filepath.Join(folder, metaFile), err)
	}
	return m, nil
}

func parseMembership(meta meta) (*Membership, error) {
	node, err := strconv.ParseUint(meta[nodeKey], 10, 31)
	if err != nil || meta[clusterKey] == "" {
		return nil, errors.New("it needs a node.id and a cluster.id")
	}
	voters := meta[votersKey]
	m := &Membership{ClusterID: meta[clusterKey], NodeID: int32(node), Standalone: voters == standaloneVoters, Static: voters == staticVoters}
	m.Joins = meta[joinsKey] == "true"
	if m.DirectoryID, err = parseUUID(meta[directoryKey]); err != nil {
		return nil, err
	}
	if !m.Standalone && !m.Static && voters != noVoters {
		m.InitialVoters, err = ParseVoters(voters)
	}
	return m, err
}

var clusterIDPattern = regexp.MustCompile(`^[\w.-]{1,255}$`)

// Format prepares a data folder for a node of a quorum. If the folder already has data, the data is kept, but the node must start
// as the only voter. Otherwise the other voters could elect a leader that lacks the data.
func Format(folder string, m Membership) error {
	if !clusterIDPattern.MatchString(m.ClusterID) {
		return usererror.Errorf("%q is not a cluster id: create one with kcoord storage random-uuid", m.ClusterID)
	}
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return dataFolderError(err)
	}
	if existing, err := ReadMembership(folder); err != nil || existing != nil {
		return cmp.Or(err, usererror.Errorf("the data folder %s is already formatted: kcoord storage info shows its ids, and --ignore-formatted skips a formatted folder", folder))
	}
	if IsUsed(folder) {
		if !m.Standalone {
			return usererror.Errorf("the data folder %s contains data: format it with --standalone to keep the data, and let the other nodes join this one", folder)
		}
		if err := pebblelog.CheckUnlocked(vfs.Default, filepath.Join(folder, LogFolder)); err != nil {
			return OpenLogError(err)
		}
	}
	return writeMembership(folder, m)
}

// IsUsed reports whether a kcoord has run on a data folder.
func IsUsed(folder string) bool {
	entries, err := os.ReadDir(filepath.Join(folder, LogFolder))
	entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool { return e.Name() == "lost+found" }) // exists on new volumes
	return len(entries) > 0 || err != nil && !errors.Is(err, os.ErrNotExist)
}

func writeMembership(folder string, m Membership) error {
	meta, err := readMeta(folder)
	if err != nil {
		return err
	}
	if meta.belongsToKafka() {
		return usererror.Errorf("%s belongs to a Kafka broker or controller: set --data to kcoord's own folder", filepath.Join(folder, metaFile))
	}
	meta[upstreamKey] = meta[meta.brokersKey()]
	meta[clusterKey] = m.ClusterID
	meta[nodeKey] = strconv.Itoa(int(m.NodeID))
	meta[directoryKey] = FormatUUID(m.DirectoryID)
	meta[votersKey] = m.Voters()
	delete(meta, joinsKey)
	if m.Joins {
		meta[joinsKey] = "true"
	}
	delete(meta, restoreKey)
	return meta.write(folder)
}
