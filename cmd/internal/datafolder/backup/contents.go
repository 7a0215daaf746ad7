package backup

import (
	"encoding/binary"

	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

// Contents summarizes a log's key table, which holds the latest record of each key. A backup may also contain a few records that
// arrived while the backup was being saved.
type Contents struct {
	MetadataVersion  string `yaml:"metadata_version"` // "" if no coordinator has used the log
	Groups           int64  `yaml:"groups"`
	Offsets          int64  `yaml:"offsets"`
	TransactionalIDs int64  `yaml:"transactional_ids"`
	LatestRecord     int64  `yaml:"latest_record"` // in milliseconds since 1970

	lineage lineage
}

// Add adds one key-value pair from pebblelog.Backend.Export to the summary. It fails if this build of kcoord does not know the
// log's finalized version.
func (c *Contents) Add(key, value []byte) error {
	e, err := pebblelog.DecodeExported(key, value)
	if err != nil {
		return err
	}
	c.lineage.add(e)
	c.LatestRecord = max(c.LatestRecord, e.Latest.Time.UnixMilli())
	switch isGroup := e.Shard < coordinator.TxnShards; {
	case e.IsEntity && isGroup:
		c.Groups++
	case e.IsEntity:
		c.TransactionalIDs++
	case e.Latest.Value == nil:
	case e.Shard == upgrade.LedgerShard:
		return c.addLedger(e.Latest)
	case isGroup && len(e.Latest.Key) >= 2:
		if t := groupmeta.Type(binary.BigEndian.Uint16(e.Latest.Key)); t == groupmeta.TypeOffsetCommit || t == groupmeta.TypeLegacyOffsetCommit {
			c.Offsets++
		}
	}
	return nil
}

func (c *Contents) addLedger(r storage.Record) error {
	f, found, err := upgrade.ReadFinalized(func(_ storage.ShardID, visit func(storage.Offset, storage.Record) error) error { return visit(0, r) })
	if err != nil {
		return usererror.Mark(err)
	}
	if found {
		c.MetadataVersion = f.Version.String()
	}
	return nil
}
