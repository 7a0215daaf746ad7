// Package history has the events that kcoord remembers about groups and transactional ids, and their stored form. A Habit
// selects the commits that get an event.
//
// # Stored form
//
//	prefix     12 bytes   kcoord.own.h
//	stream     1          see Stream
//	kind       1          0 for a group, 1 for a transactional id; package historystore has further kinds
//	id         2 + n      the length, then the id
//	time       8          Unix milliseconds
//	sequence   8          grows with each event of the shard
//
// That is the key. An event's value is a version byte, followed by fields in protobuf's wire format (codec.go). Readers skip
// unknown fields, unknown versions and damaged values. These records are not loaded with their group, do not make a name
// kcoord's, and do not count against the size limit of a request's records.
package history
