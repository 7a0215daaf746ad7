package upgrade

import (
	"errors"

	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
)

// Shard is what this package needs from a shard of groups or transactional ids.
type Shard struct {
	ID        storage.ShardID
	Log       metadataversion.Log
	Partition int32 // the shard's partition in Log
	// Entity returns the group or transactional id of a key, and false if it has none.
	Entity func(key []byte) (entity string, ok bool)
	// Rewrite asks the shard's state machine to replace stored records.
	Rewrite func(r machine.Rewrite, reply func(machine.Rewritten, error))
	// SetVersion sets the version in which the shard writes records from now on.
	SetVersion func(Finalized)
}

// flush waits until all records that the shards have written so far are durable.
func flush(shards []*Shard) (err error) {
	for _, s := range shards {
		done := make(chan error, 1)
		s.Rewrite(machine.Rewrite{Orphans: true}, func(_ machine.Rewritten, err error) { done <- err })
		err = errors.Join(err, <-done)
	}
	return err
}
