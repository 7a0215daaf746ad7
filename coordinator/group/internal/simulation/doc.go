// Package simulation contains only tests. They run a group's clients, its shard and a cluster's topics in fake time.
//
// The clients behave well, with either protocol, but they are slow, lose responses and crash. The coordinator crashes
// too, topics change, and assignments and resolved regular expressions arrive late or never. The tests check that
//
//   - no partition has two owners, as the clients see it, unless one of them is fenced;
//   - the owner of a partition can commit, and a former owner cannot, wherever Kafka can tell them apart;
//   - no acknowledged offset is lost, and a replay of the log gives the live state;
//   - the group converges within a bounded number of heartbeats once the faults end.
package simulation
