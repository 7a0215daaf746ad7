// Package membercheck follows the transactional commits that name no current member. Like the state machine of groups,
// which uses it, it is deterministic.
//
// # Lifting a refusal
//
// Some frameworks log a refusal, and go on to the next record. If their next commit were accepted, it would skip all records
// in between. So a group keeps a [Record] of its refused offsets. Once the group is exempt, the first line that applies to
// a partition decides:
//
//	the commit                                                          verdict
//	has only the next record                                            accepted
//	has gone back to the first refused offset, or before it             accepted
//	seems restarted, and all members of the refusal have left           accepted
//	names a member                                                      accepted
//	is outside a transaction                                            accepted in doubt
//	comes from a refused producer that has not started again            refused
//	goes on after refused offsets, and follows no OffsetFetch           refused
//	any other                                                           accepted in doubt
//
// An application seems restarted after an OffsetFetch and with a new producer. That is no proof: a running application can
// create a producer, and monitoring tools fetch offsets. Nor is a repeated offset always a retry. Micronaut sends the end of
// the whole poll with each record, and many applications send their positions in all partitions. A commit in doubt gets an
// event, which is a finding and can be undone.
//
// A commit that names a current member is never refused here, or one zombie could stop a healthy group.
//
// Without a committed offset, even a restarted application may begin at the end of the log. So its first commit is in doubt if it
// reaches the highest refused offset.
//
// # Stored form
//
// A Record is a private record of its group, in JSON (see codec.go). It keeps the name with kcoord, even if the group does not exist yet.
// Earlier releases ignore it. It ends when all its partitions are committed, or when the group is deleted or given back. Without a
// group, it expires after offsets.retention.minutes.
package membercheck
