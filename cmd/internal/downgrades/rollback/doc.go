// Package rollback checks whether an older release of Kafka can load the logs of a cluster's coordinators. It prints
// nothing.
//
// kcoord's own downgrade rewrites the latest records and removes all others. A rollback of Kafka rewrites nothing, and the
// older broker replays every record that compaction has left. So the rules differ:
//
//   - A record that stops the load of its partition is a loss, even if it is superseded or a tombstone. Other names in
//     the partition are lost with it.
//   - A record that the release skips, or a field that it loses, is a loss only in the latest record of a key.
//
// Package metadataversion decides about each record. A [Survey] collects the results in a [Report]. [Obstacles] uses a
// survey for a change of features in a running cluster.
package rollback
