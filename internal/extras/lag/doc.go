// Package lag computes the lag of all groups, and shares the result between its readers.
//
// A computation reads the offsets of all groups, and then asks the brokers for the ends of their partitions. So the
// lag may be slightly too high. But a commit during the computation never hides lag, and never seems to be beyond the end.
// If a shard or a broker fails, only its part of the result is missing, and the Snapshot says that it is incomplete.
//
// Lost records and other severe findings need a second read of the group: see Source.Reread.
//
// Only waiting records count as lag. Deleted ones count as lost, and a topic that the group has left has no lag. If a partition
// is assigned to no member, its records also count as unassigned: see role. The Snapshot counts the partitions whose lag is
// unknown. If a group has such a partition, its age is never reported as 0.
//
// Rules leave out topics, and mark groups as ignored. Such a group has a lag, but never makes a Snapshot incomplete. A rule can also
// give a group more time before it counts as late. That affects only the diagnosis: a computation still gathers the group's facts
// once a record has waited for diagnosis.Late.
//
// The lag in seconds comes from package timeline. Trends, stalls and the arrivals of records come from a comparison with
// the previous computation, so they are only known while readers keep asking. For findings, a timestamp counts only if it agrees with
// the record's arrival.
//
// A Snapshot also has the facts for package diagnosis. An Investigator adds those that only a few groups need, such as
// their history.
//
// Only a reader starts a computation, and one runs at a time. With few groups, each reader gets a result that is newer
// than its call. With many, a result is used for nine times as long as it took, so computing takes about a tenth
// of a core at most. Only Cache.Fresh ignores this limit.
//
// # Terms
//
//   - A reader is a caller of the Cache, such as a scrape, the page or a command.
//   - The range of a partition is its first offset and its end. The end is the offset after its last record.
//   - A record waits if it is at or after the group's offset, and a read_committed consumer would get it.
//   - The age of an offset is the age of its first waiting record. It is the lag in seconds.
//   - A partition is late if a record has waited for diagnosis.Late. A group is late if one of its partitions is.
//   - An offset stands if it does not move although a record waits.
//   - A line holds the known timestamps of one partition: see timeline.Line.
//   - The trend is the change of a group's lag in records since an earlier computation.
//   - A group is unjudged if facts are missing, so that kcoord cannot tell whether it is healthy.
//
// # The steps of a computation
//
//  1. compute.go scans the groups, stores their partitions as entries, and asks for the ranges.
//  2. confirm.go reads the groups again that seem to have lost records.
//  3. compute.go asks for the lines, and subtract.go replaces the entries of each group with its lag.
//  4. The Investigator adds its Evidence, and confirm.go reads the groups again that seem to be stalled.
//  5. findings.go diagnoses each group.
package lag
