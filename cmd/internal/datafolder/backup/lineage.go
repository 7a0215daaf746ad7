package backup

import (
	"bytes"
	"encoding/binary"
	"time"

	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

// lineage identifies the log that a backup comes from, and records how far that log had advanced.
type lineage struct {
	saves map[string]uint64 // the backup count of each Marker, by the Marker's key
	ends  map[storage.ShardID]storage.Offset

	ledger        []byte
	ledgerWritten time.Time
}

func (l *lineage) add(e pebblelog.Exported) {
	if l.ends == nil {
		l.saves, l.ends = map[string]uint64{}, map[storage.ShardID]storage.Offset{}
	}
	switch {
	case e.Folded > 0:
		l.ends[e.Shard] = e.Folded
	case e.Shard == markShard && len(e.Latest.Value) == 8:
		l.saves[string(e.Latest.Key)] = binary.BigEndian.Uint64(e.Latest.Value)
	case e.Shard == upgrade.LedgerShard && e.Latest.Value != nil:
		l.ledger, l.ledgerWritten = bytes.Clone(e.Latest.Value), e.Latest.Time
	}
}

// Continues reports whether d is proven to be a later backup of the same log as older. Before a backup, a Marker writes a unique
// record, the mark, to the log. The proof is that d contains older's mark. If older has no mark, both backups must have the same
// ledger, which is the record with the finalized version. Each new data folder and each restore writes a new ledger.
func (d *Description) Continues(older *Description) bool {
	now, before := &d.lineage, &older.lineage
	for shard, end := range before.ends {
		if now.ends[shard] < end {
			return false
		}
	}
	for key, saves := range before.saves {
		if now.saves[key] < saves {
			return false
		}
	}
	if older.IsMarked {
		return len(before.saves) > 0
	}
	return before.ledger != nil && bytes.Equal(now.ledger, before.ledger) && now.ledgerWritten.Equal(before.ledgerWritten)
}
