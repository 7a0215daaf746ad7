// Package txnmove moves transactional ids between kcoord and the broker.
//
// # When an id moves
//
// A move gives the producer a new producer id, and no error is safe for that: an exactly-once source task of Connect fails
// after any. But two responses contain a producer id anyway: that to InitProducerId, and that to the EndTxn of transaction
// version 2. So a command only notes in the log that the id waits for its new owner. When the old owner has accepted
// such a request, the node delays the response, moves the id, and responds with the producer of the new owner.
//
// With Command.Now, an id moves between any two transactions. First it is drained: its open transaction may end, and the
// next one waits. That changes nothing, so it is not logged. Package txn then leads the former producer to its new
// producer id, with one abortable error.
//
// # Phases
//
// A move holds the id's requests, and checks again. If the id has changed in between, the move is undone.
//
//	take        check     Describe the id at the broker, and log its producer and a new producer id
//	            fence     Initialise the id at the broker, which fences all producers there
//	            adopt     Create the id in kcoord's shard
//	give-back   init      Initialise the id at the broker, and log the producer id that it issues
//	            release   Delete the id in kcoord's shard
//
// A take that has waited needs no fence, because no client has got the broker's latest epoch. A take can be undone until
// its check has passed, and a give-back until the release.
//
// # Late requests
//
// An InitProducerId without an answer may still arrive. If it names a producer, the broker compares only the producer id
// before it aborts an open transaction, and the id keeps that producer id at the broker. So the request cannot be fenced.
// It is harmless while kcoord owns the id. kcoord logs each InitProducerId before it sends it. A give-back is refused until
// the request has been answered, has changed the broker's epoch, or is too old to arrive.
package txnmove
