// Package leader carries the calls of a quorum's followers to the leader. A follower forwards Produce requests to its
// broker, but only the leader knows the transactions.
//
// A Session is one connection to one term of a leader. It never reconnects. Two rules follow from this:
//
//   - An EndWrite can only reach the term that counted the write as in flight. A later term assumes that open transactions have
//     unanswered writes, whose records may still arrive, unless the previous leader has waited for all their answers (see
//     coordinator.Node.DrainWrites).
//   - When a session ends, the leader counts the session's writes in flight as unanswered, because the follower may still pass
//     them to a broker. Both sides end a session that is silent for three seconds.
//
// Messages are encoded with gob, which matches fields by name. Builds of two releases talk to each other during an
// upgrade, so fields can be added, but not renamed. This includes the types of other packages in the messages.
//
// # What a follower does
//
//	a request for a group or transactional id   asks for the owner, then passes it through or answers NOT_COORDINATOR
//	FindCoordinator                             names the leader, unless the broker owns the name
//	Produce of a transaction                    asks the leader, then forwards it
//	OffsetCommit 0, OffsetFetch 0               relays it, because clients send it to any broker
//	ListGroups, ListTransactions                relays it, unless the client also asks the leader; adds its broker's names
//	WriteTxnMarkers                             forwards it, and passes the markers for groups to the leader
//	UpdateFeatures                              forwards it, and calls the leader before and after that
//	changes of topics or a group's settings     forwards them, and tells the leader
//
// To relay a request means to let the leader handle it. If some brokers have no sidecar, a follower relays all requests for
// groups and transactional ids. FindCoordinator then gives the same answer as the brokers without a sidecar. See package
// internal/peer/relay.
//
// During an election, FindCoordinator waits for the next leader. A gateway's own port closes a connection after repeated
// NOT_COORDINATOR answers, so that the client resolves the leader's name again: this node may have the leader's old address.
//
// A request is handled only in the term in which it arrived. In a later term, it could overwrite newer offsets that its client
// has since committed at another node.
package leader
