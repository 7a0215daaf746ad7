// Package timeline translates between the offsets of partitions and the timestamps of their records.
//
// A broker only finds the first record at or after a time. So the time of an offset is found by bisection: each
// request halves the uncertainty for all partitions at once, and all groups share the answers. The answers stay true
// while the log exists, so a Finder keeps them, and an offset that does not move needs no further request.
//
// The time of an offset is the highest timestamp up to that offset. That is the record's own timestamp if timestamps
// ascend. A timestamp in the future hides those behind it, and their ages are unknown.
//
// All times are in milliseconds since 1970.
package timeline
