// Package membercheck follows the transactional commits that name no current member. Like the state machine of groups,
// which uses it, it is deterministic.
//
// # Refusals
//
// When kcoord refuses such a commit, some frameworks only log the error, and go on to the next record. If their next commit were
// accepted, it would skip the records of the refused transactions. kcoord cannot see a consumer's position, so it does not guess
// whether these records were read again. Instead a group keeps a [Record], until the operator declares that the application
// has stopped, by running `kcoord groups cure` (the cure):
//
//   - The Record has the "way back": each partition's offset from before its first refusal.
//   - A refused producer stays refused until it starts again, even if its group is exempt. A commit that names a current member is
//     never refused here, because one zombie producer could then stop a healthy group.
//   - Any other commit is accepted. If it moves an offset beyond the way back, the group gets a finding, and the operator chooses
//     whether to go back.
//
// A Record keeps the last MaxProducers refused producers, and a cure fences only these.
//
// # Auto-commit
//
// An auto-commit can store the position of a consumer before its transaction is refused. The stored way back is then already past
// the refused records, so the cure takes earlier offsets from the history (Record.IsPreceded).
//
// A plain commit is a commit outside a transaction. A producer may collect the records of several polls before its first request.
// So any plain commit since the producer started or last committed may be such an auto-commit. If that time is unknown, every plain
// commit is suspect. Stored offsets do not show whether a transaction has written them. So offsets from before the shard opened
// count as plain commits, and so do resets and moves.
//
// # The hold
//
// If an auto-commit may have passed refused records, consumers get no offsets until the cure or a committed transaction
// (Record.IsHeld). A group of plain consumers with one stray producer looks the same, and is held too. That loses nothing.
// The broker cannot withhold offsets. So the broker's copy of a held group's offsets contains the way back, and kcoord refuses to
// give the group back to the broker.
//
// # Guarded groups
//
// The check also applies to some groups of the broker (see package ownership). Their way back comes from the broker's offsets, and
// [Follow] notes the commits that pass it. They are never held, and the broker checks the commits that name a member.
//
// # Stored form
//
// A Record is a private record of its group, in JSON (see codec.go). It makes kcoord the group's owner, even if the group does not
// exist yet. It ends with a cure, with the deletion or the give-back of its group, or offsets.retention.minutes after the latest
// refusal. A hold extends that time while the group exists. A topic in the Record is ignored, but not removed, while the brokers do
// not list it with the same id. So a topic that returns keeps its way back.
//
// Each change stores the whole Record, because release 0.7.0 reads no other form. If that release leads a quorum, it needs each
// partition's way back, each producer's epoch to refuse and fence it, and the time of the latest refusal for the expiry. A [Cache]
// saves the work of decoding and encoding the topics that have not changed.
package membercheck
