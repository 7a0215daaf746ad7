package datafolder

import (
	"encoding/json"
	"errors"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
	"github.com/kcoord/kcoord/storage/quorum"
	"github.com/kcoord/kcoord/storage/raftlog"
)

// Survivor is a stopped node from which a quorum can be recovered. It has a temporary copy of the node's log, in which all stored
// entries are applied.
type Survivor struct {
	*Staged
	Membership Membership
	// State is the node's state when it stopped. It is zero if the node has not run since its log was restored.
	State raftlog.State
	// Voters are the node ids of the voters that the node knew. IsVoter is false for an observer.
	Voters  []int32
	IsVoter bool
}

// StageSurvivor prepares the recovery of a quorum from one data folder. The caller must close the result.
func StageSurvivor(folder string) (*Survivor, error) {
	meta, err := readMeta(folder)
	if err != nil {
		return nil, err
	}
	if !meta.isFormatted() {
		return nil, usererror.Errorf("%s is not the data folder of a quorum's node: set the folder of a surviving node with --data", folder)
	}
	m, err := parseMembership(meta)
	if err != nil {
		return nil, usererror.Errorf("%s is damaged: %w: recover another node", filepath.Join(folder, metaFile), err)
	}
	log := filepath.Join(folder, LogFolder)
	if !pebblelog.HasDatabase(vfs.Default, log) {
		return nil, noRecordsError(log)
	}
	v := &Survivor{Membership: *m}
	v.Staged, err = stage(folder, func(s *Staged) (err error) {
		if v.State, err = s.copyLog(log); err != nil {
			return err
		}
		return v.readVoters()
	})
	switch {
	case errors.Is(err, storage.ErrLocked):
		return nil, usererror.Errorf("the data folder %s is in use: stop its kcoord first", folder)
	case err != nil:
		return nil, err
	}
	return v, nil
}

// readVoters decodes the membership that package quorum has stored.
func (v *Survivor) readVoters() error {
	if len(v.State.Membership) == 0 {
		return nil
	}
	var stored struct {
		Members map[uint64]quorum.Member `json:"members"`
		Voters  []uint64                 `json:"voters"`
	}
	if err := json.Unmarshal(v.State.Membership, &stored); err != nil {
		return err
	}
	for _, id := range stored.Voters {
		m, self := stored.Members[id], v.Membership
		v.Voters = append(v.Voters, m.Node)
		v.IsVoter = v.IsVoter || m.Node == self.NodeID && (self.Static || m.Directory == self.DirectoryID)
	}
	slices.Sort(v.Voters)
	return nil
}
