// Package timeline translates between the offsets of partitions and the timestamps of their records.
//
// The age of an offset is that of the first record that waits at or after it. Markers, aborted records and the gaps of
// compaction do not wait. Only a read of the log finds that record, and each offset needs its own read. So a Finder
// limits its reads, and prefers offsets that do not move.
//
// The other ages are estimated. A broker only finds the first record at or after a time, so the Finder bisects: each
// request halves the uncertainty for all partitions at once, and all groups share the answers. The estimate is the
// highest timestamp up to the offset. That is the record's own timestamp if timestamps ascend. A timestamp in the future
// hides the timestamps of all later records, so their ages cannot be estimated.
//
// A Finder keeps the answers, so an offset that does not move rarely needs another request. It keeps them even after the
// broker has deleted the records. They then tell whether a group has lost records or only markers.
//
// These terms are used:
//
//   - A line is all that a Finder knows about the timestamps in one partition.
//   - A read is a Fetch from an offset. A reading is the result of all reads for one offset of a group.
//   - A search by time is a ListOffsets for a timestamp. Its answer becomes knots.
//   - A knot is an offset with bounds for its time. Ages between two knots are interpolated.
//   - A round is the set of requests that are in flight at once.
//
// All times are in milliseconds since 1970.
package timeline
