// Package membercheck follows the transactional commits that name no current member. Like the state machine of groups,
// which uses it, it is deterministic.
//
// # The rule
//
// When kcoord refuses such a commit, the transaction's output is lost. Some frameworks only log the error, and go on to the next
// record. kcoord cannot see a consumer's position, so it does not guess when the application is safe again. Instead the group keeps
// a [Record] until the operator runs `kcoord groups cure` (the cure). For the topics that the refused commits name:
//
//   - The group accepts only transactional commits of current members.
//   - A consumer gets an offset only if kcoord knows that a transaction wrote it. Otherwise it waits, also if there is no offset.
//
// So no commit can move the stored offsets past the refused records, and those offsets are the way back. An auto-commit can still be
// too far ahead if it came before the refusal, or for a topic that the transaction had not sent yet. If an auto-commit may have
// written an offset, the cure asks the operator.
//
// A classic member's commit that only repeats committed or pending offsets gets no error, and writes nothing.
//
// Three parts of the rule go beyond these topics:
//
//   - A commit without a member is refused for every topic, even if the group is exempt. The refused transaction may have covered
//     a topic whose offsets it had not sent yet. That stops no working application: the group was not exempt at the
//     refusal, so such commits failed already.
//   - A commit outside a transaction is refused whole if it names one of the topics. An auto-commit also covers the records of
//     other topics that the application has polled but not processed.
//   - No offset of the group expires, and the group can be neither deleted nor given back to the broker.
//
// A Record has no effect while the brokers list none of its topics with the same id. It stays, because such a topic may return.
//
// # Guarded groups
//
// The check also applies to some groups of the broker (see package ownership). The broker stores their offsets, so kcoord never knows
// that a transaction wrote one, and forwards no consumer's request for them until the cure. A streams group is an exception. Its
// members always send their member id, so the refused producer cannot be a member. The members go on. kcoord does not keep the broker
// from expiring or deleting the offsets of a guarded group.
//
// # Stored form
//
// A Record is a private record of its group, in JSON. It makes kcoord the group's owner, even if the group does not exist yet.
//
// Releases up to 0.8.0 accepted further commits after a refusal, and kept the earlier offsets in the Record. The cure still goes
// back to these: see [Record.EarlierOffsets].
package membercheck
