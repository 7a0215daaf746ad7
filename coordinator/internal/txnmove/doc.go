// Package txnmove moves transactional ids between kcoord and the broker.
//
// An id moves between two transactions. First it is drained: its open transaction may end, and the next one waits. That
// changes nothing, so it is not logged. Then the move holds the id's requests, and checks again. If a transaction has
// begun in between, the move is undone and tried again.
//
//	take        check     Describe the id at the broker, and log its producer and a new producer id
//	            fence     Initialise the id at the broker, which fences all producers there
//	            adopt     Create the id in kcoord's shard
//	give-back   init      Initialise the id at the broker, and log the producer id that it issues
//	            release   Delete the id in kcoord's shard
//
// A take can be undone until the broker has fenced the producer, and a give-back until the release. Package txn leads
// the former producer to its new producer id.
package txnmove
