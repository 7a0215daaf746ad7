package storage

// Compactor is implemented by backends whose shards can be rewritten in another record format: Latest returns the
// records to rewrite, and Purge deletes the old ones. Both work while the logs are in use.
type Compactor interface {
	// Latest calls visit with the latest durable record of every key of a shard. That includes tombstones and orphans (records
	// that belong to no group or transactional id). Then it visits all pending records, which belong to open transactions.
	// Records of a committed transaction are reported as plain records.
	//
	// Latest reads a snapshot. The bytes are valid only during the call of visit. If visit returns an error, Latest stops and
	// returns this error unchanged.
	Latest(shard ShardID, visit func(Offset, Record) error) error
	// Purge removes from a shard's log all durable records that the method Latest would not visit. It also deletes a tombstone if
	// the function forget returns true for its key. Control records stay while a record depends on them. A crash may undo the
	// purge until a later record of any shard is durable.
	Purge(shard ShardID, forget func(key []byte) bool) error
}

// SkippingCompactor is a Compactor that can leave out orphans (records that belong to no entity) without reading them.
type SkippingCompactor interface {
	// LatestExcept is like Compactor.Latest, but skips the orphans (records that belong to no group or transactional id) whose
	// keys begin with prefix. It still visits those that are pending in an open transaction.
	LatestExcept(shard ShardID, prefix []byte, visit func(Offset, Record) error) error
}
