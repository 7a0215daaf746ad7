// Package logdir reads the log folders of Kafka brokers. It opens files only for reading, and needs none of Kafka's
// indexes.
//
// The folders may come from a broker that has crashed, so the package sees them as that broker would at its next start:
//
//   - The last segment of a partition may end within a batch. Such a torn batch is no damage, because the broker
//     would truncate it.
//   - A segment may end with zeros, because log.preallocate reserves its space.
//   - Files of the cleaner count only if it had finished them: see listSegments.
//
// Other bytes that form no valid batch are [Damage].
package logdir
