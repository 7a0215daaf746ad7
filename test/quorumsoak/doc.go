//go:build linux

// Command quorumsoak tests and measures a quorum of three real kcoord processes. Scripts start it:
//
//	soak      replacement of every node and faults, under load  scripts/soak.sh quorum
//	failover  the time from a leader's end to the next commit     scripts/quorum-bench.sh failover
//	compare   commits per second and CPU, against three brokers   scripts/quorum-bench.sh compare
//	serve     a quorum in the place of one `kcoord serve`         QUORUM=1 scripts/exactlyonce.sh
//
// # Hosts
//
// In a soak, each node has a network namespace and an ext4 file system of its own. The clients and the broker run in a
// further namespace, which routes between the nodes. Partitions separate only the nodes from each other. Clients still
// reach a leader that is cut off, so they notice if it answers with stale data.
//
// # Downgrades and the backup
//
// During every third fault, the soak forces a downgrade or upgrades again. After the faults it saves a backup, deletes
// all data folders, and grows a new quorum from the backup. The load then continues, and the checks cover the whole run.
//
// # What counts as a failure
//
//   - A read misses an acknowledged offset, returns an older offset than an earlier read, or sees a part of a commit.
//   - Porcupine finds that the commits and reads of a group are not linearizable.
//   - A group loses its generation, or kcoord accepts a commit from an earlier generation.
//   - The exactly-once workers lose, repeat or reorder a record, or do not finish.
//   - No commit succeeds although a majority is healthy, or a node does not catch up after a fault.
//   - A node exits by itself, unless its disk is full.
//   - A franz-go client reports an error while the nodes are replaced.
//
// The fault "rollback" tests the checks: it puts old copies of all data folders back, so the soak must fail.
package main
