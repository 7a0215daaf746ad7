package storage

// Compactor is implemented by backends whose shards can be rewritten in another record format: Latest returns the
// records to rewrite, and Purge deletes the old ones. Both work while the logs are in use.
type Compactor interface {
	// Latest visits the latest durable record of every key of a shard, including tombstones and records that belong to no entity
	// (orphans). Then it visits all pending records. Records of a committed transaction are reported as plain records. Latest
	// reads a snapshot. The bytes are valid only during visit. If the function visit returns an error, Latest stops and returns
	// this error unchanged.
	Latest(shard ShardID, visit func(Offset, Record) error) error
	// Purge removes from a shard's log all durable records that Latest does not show. It also deletes a tombstone if forget
	// returns true for its key. Control records stay while a record depends on them. The purge is sure to survive a crash only
	// after a later record of any shard is durable.
	Purge(shard ShardID, forget func(key []byte) bool) error
}

// SkippingCompactor is a Compactor that can leave out orphans (records that belong to no entity) without reading them.
type SkippingCompactor interface {
	// LatestExcept is like Latest, but leaves out the orphans whose keys begin with a prefix, unless they are pending.
	LatestExcept(shard ShardID, prefix []byte, visit func(Offset, Record) error) error
}
