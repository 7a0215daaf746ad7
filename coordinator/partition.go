package coordinator

import (
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/storage"
)

// ShardOf returns the shard of a group or transactional id if there are n shards. Kafka uses the same hash for the
// partitions of __consumer_offsets.
func ShardOf(id string, n int) storage.ShardID { return storage.ShardID(entity.Partition(id, n)) }
