// Package moves moves groups and transactional ids between the broker and kcoord, while their clients run. Package owners
// logs each phase before it runs, and repeats it after a crash or a failover. A move to kcoord is called a take, and a
// move to the broker a give-back. The mirror is the copy of kcoord's offsets at the broker.
//
// # Rules for moves and the mirror
//
//   - A move must not make an application fail. It checks kcoord's rights and the new owner's limits before a client notices it
//     (group_limits.go, group_txn_commits.go). The broker's copy of a group has the type that kcoord's members expect
//     (package mirror).
//   - A member's epochs do not repeat. A take keeps them, and the mirror raises the broker's group epoch before a give-back.
//     If the broker's epoch is very far behind, the mirror does not raise it: the broker would need many rebalances to
//     repeat an epoch (maxEpochGap).
//   - The mirror is never ahead of the records that would survive the loss of kcoord (package mirror).
//   - A give-back deletes kcoord's copy only after it has read back an equal one. Its flush writes by topic id, and never
//     deletes the broker's group. Nothing expires during a move.
//   - A late request of kcoord must not undo a move. The broker cannot fence these requests. So each one is logged until it
//     is answered, and a give-back waits until an unanswered one is too old to arrive.
//   - A move never relies on one broker, because a broker without a controller still claims to lead (package cluster).
//   - A missing record proves nothing. A deleted group stays with kcoord until its copy is gone (package mirror), and a
//     restored name is held until it is compared with the broker (package restored).
//   - A refused request changes no owner. kcoord records a request's member only if the broker has accepted the request.
//     If a request has made the broker the owner (ownership.Question.Claim) and is refused, kcoord looks up the owner again.
//   - A client id proves nothing. Nodes prove themselves to a sidecar with a key (package nodekey).
//   - kcoord must not be stricter than the broker by accident. So a limit that is not set takes the most generous value of
//     all brokers, and no default expires anything until they have answered.
//
// # The take of a group
//
// The group's records are read from the broker's __consumer_offsets and checked, while the broker still serves it. Then:
//
//	copy     requests wait   read the rest of the log, check again, and store members and offsets in one step
//	release  kcoord serves   remove the members at the broker, so that it accepts the mirror's commits
//	undo     requests wait   delete the stored copy; the broker goes on
//
// The broker is unchanged until kcoord serves the group. So any failure in the first phase can undo the take, even if
// the broker is down. No response of the broker reaches a client once that phase is logged. So the log has all commits
// that a client knows of, and the members cannot know a later generation than the one that was read.
//
// If kcoord cannot read that log, an operator can force the take of a group without members. The same phases then copy only its
// offsets, with OffsetFetch (group_fetch.go). Its epochs begin again, as after its deletion.
//
// # Many groups
//
// Each group has its own move, and succeeds or fails alone. Concurrent moves share the syncs of the log, and their reads at the
// broker. A shared read begins after each of its callers has asked. A take moves idle groups in batches, which take turns
// with its groups in use. A give-back of many groups begins with those that no client uses.
//
// # The give-back of a group
//
//	drain    kcoord serves   the members give up their partitions, and transactions end
//	flush    requests wait   make the broker's offsets equal to kcoord's, and read them back
//	delete   requests wait   delete the group's records; the broker serves it afterwards
//
// The first two phases have time limits, after which kcoord keeps the group. The last one does not need the broker.
//
// # When a transactional id moves
//
// A move gives the producer a new producer id. kcoord cannot safely announce that with an error, because an exactly-once
// source task of Connect fails after any error. But the responses to two requests contain a producer id anyway:
// InitProducerId, and the EndTxn of transaction version 2.
//
// So a command only notes in the log that the id waits for its new owner. When the old owner has accepted one of these two
// requests, the node delays the response, moves the id, and responds with the producer of the new owner.
//
// With TxnCommand.Now, an id moves between any two transactions. First it is drained: its open transaction may end, and the
// next one waits. That changes nothing, so it is not logged. Package txn then leads the former producer to its new
// producer id, with one abortable error.
//
// The new producer id never begins with epoch 0. After a restore, Flink initialises one id after the other to abort its
// old transactions. It stops at the first id with epoch 0, because Kafka gives that epoch to an unused id.
//
// A retired id has no producer, so it moves at once, and stays retired (txn_retire.go).
//
// # The phases of a transactional id
//
// A move holds the id's requests, and checks again. If the id has changed in between, the move is undone.
//
//	take        check     Describe the id at the broker, and log its producer and a new producer id
//	            fence     Initialise the id at the broker, which fences all producers there
//	            adopt     Create the id in kcoord's shard
//	give-back   init      Initialise the id at the broker, and log the producer id that it issues
//	            release   Delete the id in kcoord's shard
//
// A take that has waited for the producer's request skips the phase fence, because no client has got the broker's latest
// epoch. A take can be undone until its check has passed, and a give-back until the release.
//
// # Late requests
//
// An InitProducerId without an answer may still arrive. If it names a producer, the broker compares only the producer id
// before it aborts an open transaction, and the id keeps that producer id at the broker. So the request cannot be fenced.
// It is harmless while kcoord owns the id. kcoord logs each InitProducerId before it sends it. A give-back is refused until
// the request has been answered, has changed the broker's epoch, or is too old to arrive.
package moves
