// Package history has the events that kcoord remembers about groups and transactional ids, and their stored form. A Habit
// selects the commits that get an event.
//
// # Commits without an event
//
// The first commit of each new consumer gets an event. Its ordinary commits get none, not even after a start of kcoord. A commit
// is ordinary if it advances the offset by at most JumpFactor times the usual amount, or by at most MinJump records. The factor
// applies twice if the previous commit has left the partition out. If the partition has no usual amount yet, the advance is
// compared with the offset itself. A member that reconnects adds no event.
//
// So a tool's forward reset of an ordinary size has no event in two cases, and an undo cannot find it. Package group decides both.
//
// First, kcoord forgets who commits when it starts or holds an election. For MaxStartPause, any sender can then pass as the
// consumer, unless it looks like a tool. A sender looks like a tool if it has the client id of a known admin tool, joins the group,
// or commits to a group whose members have left.
//
// Second, a consumer that uses assign() is known only by its connection. A script passes as that consumer on a new connection if
// it does all of this:
//
//   - It has the consumer's principal, host and client id, and that id is not the default of a common library.
//   - It commits most of the group's partitions within a minute of the consumer's last commit, without fetching offsets first.
//   - It drops no leader epoch or metadata.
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
