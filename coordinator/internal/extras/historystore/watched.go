package historystore

import (
	"bytes"
	"context"
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// ScanWatched visits the records of the stream history.Watched in a shard of groups. It first waits until all earlier batches are
// durable, so it sees their records too. The bytes are valid only during visit.
func (k *Keeper) ScanWatched(ctx context.Context, shard int, visit func(key, value []byte) error) error {
	if err := awaitDurable(ctx, k.stores[shard]); err != nil {
		return err
	}
	return k.stores[shard].scan(history.Watched.Prefix(), history.Watched.Prefix(), visit)
}

// LastEnd returns the latest durable event that records the end of a group in kcoord, such as its deletion. It returns the zero
// event if there is none.
func (k *Keeper) LastEnd(shard int, id string) (history.Event, error) {
	return k.lastDeletion(shard, id, func(e history.Event) bool { return e.Source == history.Coordinated })
}

// HasVanished reports whether a group's latest deletion event says that the group has vanished. A group vanishes if it disappears
// at the broker with no record of that in __consumer_offsets. HasVanished is called for each new group, so a filter in memory
// answers most calls without a disk read.
func (k *Keeper) HasVanished(shard int, id string) (bool, error) {
	if s := k.stores[shard]; !s.vanished.MayHave(id, s.scanVanished) {
		return false, nil
	}
	last, err := k.lastDeletion(shard, id, func(history.Event) bool { return true })
	return isVanishing(last), err
}

func isVanishing(deletion history.Event) bool {
	return deletion.Source == history.BrokerLog && history.OriginOf(deletion.Kind, false, deletion.Detail) == history.NotInLog
}

var deletionsPrefix = history.Deletions.Prefix()

func (s *store) scanVanished() error {
	return s.scan(deletionsPrefix, deletionsPrefix, func(key, value []byte) error {
		s.noteVanished(key, value)
		return nil
	})
}

// noteVanished adds a group to s.vanished if the record says that the group has vanished. It ignores all other records.
func (s *store) noteVanished(key, value []byte) {
	if !bytes.HasPrefix(key, deletionsPrefix) {
		return
	}
	k, isKey := history.ParseKey(key)
	if e, isEvent := history.DecodeEvent(value); isKey && isEvent && isVanishing(e) {
		s.vanished.Add([]byte(k.ID))
	}
}

func (k *Keeper) lastDeletion(shard int, id string, counts func(history.Event) bool) (last history.Event, _ error) {
	err := k.stores[shard].load(entity.Name{Kind: entity.Group, ID: id}, []history.Stream{history.Deletions}, func(r record) {
		if e, ok := history.DecodeEvent(r.value); ok && counts(e) {
			last = e
		}
	})
	return last, err
}

// Settings returns the settings in effect, with defaults in place of zeros.
func (k *Keeper) Settings() Config { return *k.config.Load() }

// MinSpacing returns the minimum time between two samples that have the given age.
func (k *Keeper) MinSpacing(age time.Duration) time.Duration {
	return max(time.Duration(spacingAt(age.Milliseconds()))*time.Millisecond, k.config.Load().SampleInterval)
}
