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

// markShard is the shard in which each Marker keeps one record: the number of backups that it has counted. Kafka's clients never
// see this shard.
const markShard = upgrade.LedgerShard - 16

// markPrefix begins the key of each record that a Marker writes. No key of Kafka's records begins like this, so indexes do not
// mistake a Marker's record for that of a group or transactional id.
const markPrefix = "kcoord.backup."

// Marker writes a record, the mark, to the log before each backup. The mark holds a random key, and the number of backups that
// this Marker has counted. No other log has that key, so a backup that contains the mark is the marked backup or a later state of
// the same log. A Marker serves one run of kcoord, or one leader's term. It is safe for concurrent use.
type Marker struct {
	backend storage.Backend
	key     []byte

	mu      sync.Mutex
	saves   uint64
	log     storage.Log // stays open between backups, because opening it again would block until the record of a canceled Mark call is durable
	end     storage.Offset
	durable *wait.Durable[storage.Offset]
}

// NewMarker returns a Marker. The Marker writes nothing to the backend before the first call of Mark.
func NewMarker(b storage.Backend) *Marker {
	return &Marker{backend: b, key: []byte(markPrefix + rand.Text())}
}

// Mark counts one more backup, and waits until the new count is durable in the log. The caller must begin to export the log only
// after Mark has returned, so that the backup contains the count.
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
