// Package raftlog is the disk of one node in a quorum: its vote, its entries, and the records of the committed entries.
// All of them are in the database of one pebblelog.Backend. The package knows neither raft's library nor the network.
//
//	shards ─Append→ Term ─propose→ package quorum ─Append→ Store (on a majority, synced)
//	shards ←durable─ Term ←─────── package quorum ─Apply─→ Store (on every node, not synced)
//
// # Crashes
//
// Apply writes the records of an entry and its position in one pebble batch. A crash may undo both, and the entry is
// then applied again. Pebble's WAL is one sequence, and a crash only loses its end. So Truncate never becomes durable
// before the records of the entries that it deletes.
//
// # Terms
//
// A Term is the storage.Backend of a leader. After Depose it fails for good, even if the node leads again. So state
// machines cannot outlive their term and miss the records of another leader.
//
// # Commands
//
// A purge, a checkpoint and a new coordinator epoch are entries, too. Each node carries a command out before it stores
// the entry's position. A crash may repeat a command, but cannot skip it. So if a node's ledger says that a downgrade is
// complete, the node has done all purges. The leader need not wait for the followers.
//
// A failed checkpoint does not stop a node, because the records are still correct.
//
// # Snapshots
//
// A snapshot is a pebblelog checkpoint, and a checkpoint belongs to no quorum: pebblelog deletes this package's keys when
// it opens one as a replica. Install then adds the receiver's own vote, and swaps the databases. So a node never gets the
// vote of another node, and never loses its own. For the same reason, a restored checkpoint begins a new quorum.
package raftlog
