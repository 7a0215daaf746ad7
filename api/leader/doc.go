// Package leader carries the calls of a quorum's followers to the leader. A follower forwards Produce requests to its
// broker, but only the leader knows the transactions.
//
// A Session is one connection to one term of a leader. It never reconnects. Two rules follow from this:
//
//   - An EndWrite can only reach the term that counted the write. A later term always assumes that writes of
//     open transactions are unanswered.
//   - When a session ends, the leader counts its open writes as unanswered, because the follower may still pass them to
//     a broker. Both sides end a session that is silent for three seconds.
//
// Messages are encoded with gob, which matches fields by name. Builds of two releases talk to each other during an
// upgrade, so fields can be added, but not renamed. This includes the types of other packages in the messages.
package leader
