// Package ownership decides whether kcoord or the broker owns a group or a transactional id. The state machines of groups
// and of transactional ids both keep a [State] in memory for each name, that is, for each group or transactional id.
// Like these machines, the package is deterministic.
//
// # Who owns a name
//
// The first rule that applies decides:
//
//   - A logged [Move] says who serves the name in its current phase. If nobody does, requests wait.
//   - The name is kcoord's if the machine has records or members of it. Private records count too, so a deleted group
//     does not come back from the copy of its offsets at the broker.
//   - The name is the broker's if the broker had it when asked, or if a setting or [Question.Claim] left it there. The
//     machine remembers this while the name is in use.
//   - The name is kcoord's if the broker did not have it a moment ago.
//   - Otherwise the owner is unknown. The node asks the broker, and sends the request again.
//
// The shard checks the owner in the same step that handles the request, so no request can slip past a move.
//
// # Hidden names
//
// A name is hidden if kcoord's account may not describe it. kcoord then cannot tell whether the broker has the name,
// so the owner stays unknown. The node that serves the client asks again on the client's own connection to the broker,
// and passes the result on in [Question.Found]. Callers without such a connection get [ErrHidden].
//
// # Stamps
//
// A node asks for the owner before it forwards a request, and again before it relays the response. It relays the
// response only if both answers have the same [Stamp]. So a move finds everything that the broker has acknowledged to a
// client. A stamp can also change without a move, for example in a failover. The client then retries. If the stamp has
// changed because kcoord has taken the group over, kcoord handles an OffsetCommit, OffsetFetch or Heartbeat itself, so that the
// client need not retry. A follower caches no answers, and asks the leader each time.
//
// # Guarded groups
//
// Some groups stay with the broker although the operator has not chosen that. Only the broker can coordinate a streams group.
// And a new group stays there if kcoord is too far behind the broker's log to rule out offsets that the broker's coordinator has
// forgotten. kcoord keeps checking that the transactional commits of these groups name a member.
//
// A record with the label [Guard] marks such a group. It is durable before the broker gets the group's first change. The
// record applies while the broker has the group, whatever its type. It ends when kcoord takes the group over, when an
// operator gives the group back to the broker, or when the broker no longer has the group.
//
// # Private records
//
// A name can have records of kcoord's own, in the same log as Kafka's. Their keys have none of Kafka's record
// types, so all releases of kcoord index them as belonging to no entity (storage.Orphan). A release that does not know
// these records keeps them and never reads them.
package ownership
