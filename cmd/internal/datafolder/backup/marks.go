package backup

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"sync"
	"time"

	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
)

// markShard is the shard that holds the backup counts. It has one record for each Marker that has counted a backup. Kafka's
// clients never see this shard.
const markShard = upgrade.LedgerShard - 16

// markPrefix begins the key of each mark. It matches no type of Kafka's records, so indexes assign the marks to no group or
// transactional id.
const markPrefix = "kcoord.backup."

// Marker counts the backups that are saved during one run of kcoord, or one leader's term. It writes the count to the log under a
// random key, and that record is the backup's mark. So only the backup itself and later states of the same log contain the mark.
// Marker is safe for concurrent use.
type Marker struct {
	backend storage.Backend
	key     []byte

	mu      sync.Mutex
	saves   uint64
	log     storage.Log // stays open between saves, because reopening it would block until the mark of a canceled save is durable
	end     storage.Offset
	durable *wait.Durable[storage.Offset]
}

// NewMarker returns a Marker. The Marker writes nothing to the backend before the first call of Mark.
func NewMarker(b storage.Backend) *Marker {
	return &Marker{backend: b, key: []byte(markPrefix + rand.Text())}
}

// Mark counts one more backup, and waits until the new count is durable. The export must begin afterwards.
func (m *Marker) Mark(ctx context.Context) (err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.log == nil {
		m.durable = wait.NewDurable[storage.Offset]()
		if m.log, err = m.backend.Open(markShard, m.durable.Report); err != nil {
			return err
		}
		m.end = m.log.End()
	}
	m.saves++
	if err := m.log.Append([]storage.Record{{Key: m.key, Value: binary.BigEndian.AppendUint64(nil, m.saves), Time: time.Now()}}); err != nil {
		m.log = nil
		return err
	}
	m.end++
	return m.durable.Await(ctx, m.end)
}
