// Package quorumsoak tests a quorum of three real kcoord processes under load and faults, in front of Apache Kafka. It
// needs Java and Maven.
//
//	go test -tags kafka ./test/faults/quorumsoak                      TestProcessFaults, TestOperations
//	go test -tags kafka,full -timeout 60m ./test/faults/quorumsoak    also TestAllFaults, TestRandomOperations
//
// TestProcessFaults kills, stops and pauses nodes on loopback, and deletes their data. TestAllFaults first replaces every
// node. Then it adds faults of disks and of the network, for ten minutes. It needs root on Linux, loop devices, and the
// programs unshare, nsenter, ip and mkfs.ext4.
//
// Flags change the runs. The seed repeats the choice of faults, but not their timing:
//
//	go test -tags kafka,full -v ./test/faults/quorumsoak -run AllFaults -seed 7 -duration 2m -faults kill,partition -replace=false
//
// # Hosts
//
// In TestAllFaults, each node has a network namespace and an ext4 file system of its own. The clients and the broker run
// in a further namespace, which routes between the nodes. No packet leaves these namespaces, and the kernel removes their
// processes, mounts and links. Partitions separate only the nodes from each other. Clients still reach a leader that is
// cut off, so they notice if it answers with stale data.
//
// # Downgrades and the backup
//
// During every third fault, the soak forces a downgrade or upgrades again. After the faults it saves a backup, deletes
// all data folders, and grows a new quorum from the backup. The load then continues, and the checks cover the whole run.
//
// # Failures under faults
//
//   - A read misses an acknowledged offset, returns an older offset than an earlier read, or sees a part of a commit.
//   - Porcupine finds that the commits and reads of a group are not linearizable. A timeout is only logged.
//   - A group loses its generation, or kcoord accepts a commit from an earlier generation.
//   - The exactly-once workers lose, repeat or reorder a record, or do not finish.
//   - No commit succeeds although a majority is healthy, or a node does not catch up after a fault.
//   - A node exits by itself.
//   - A franz-go client reports an error while the nodes are replaced.
//
// The fault "rollback" tests the checks: it puts old copies of all data folders back, so the soak must fail.
//
// # Operations
//
// TestOperations and TestRandomOperations put the quorum in front of three brokers. Java and franz-go consumers of both
// protocols and the exactly-once workers run, while an operator follows a schedule. Its commands move names, reset, delete
// and restore offsets, recreate topics, and change the version. Its events interrupt them: killed and paused nodes and
// brokers, delayed requests, backups, restores, and the loss of kcoord. At last, all names go back.
//
//	go test -tags kafka,full -timeout 3h ./test/faults/quorumsoak -run RandomOperations -seeds 4 -operations 270
//
// TestOperationsBesideCoordinatorBrokers and the flag -layout do the same with two data brokers and three coordinator brokers.
//
// The workers' output is checked at the end, and everything else after each step. These are failures:
//
//   - A consumer skips a record, or the offsets at kcoord or in the mirror would make it skip one.
//   - A record is repeated, except after a restore or the loss of kcoord. Even then, the mirror's offsets must count.
//   - A partition has two consumers, or the brokers keep serving a name of kcoord.
//   - A member is fenced, except after a restore or a loss. A Java member exits.
//   - A worker gets an error, except from a downgrade, a move with --now, a restore or a loss. franz-go hides the abortable
//     errors of TxnOffsetCommit and EndTxn, so only test/clients/ecosystem notices those. COORDINATOR_NOT_AVAILABLE is
//     allowed, because franz-go passes it on during an election. After a fault with transaction version 1,
//     UNKNOWN_PRODUCER_ID is allowed, and so is PRODUCER_FENCED directly after COORDINATOR_NOT_AVAILABLE.
//   - A move, a bypass, the mirror or a transaction stays pending.
//
// A delay that hits no request does not count as an operation. A failure prints its seed and its steps.
// TestOperations replays them with -schedule FILE.
package quorumsoak
