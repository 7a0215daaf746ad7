// Package ownership decides whether kcoord or the broker owns a group or a transactional id. The machines of groups and
// of transactional ids both keep a [State] for each name in memory. Like them, it is deterministic.
//
// # Who owns a name
//
// The first line that applies decides:
//
//   - A logged [Move] says who serves the name in its current phase. If nobody does, requests wait.
//   - The name is kcoord's if the machine has records or members of it. Private records count too, so a deleted group
//     does not come back from its mirror.
//   - The name is the broker's if the broker had it, or if a setting or a claim left it there. The machine remembers
//     this while the name is in use.
//   - The name is kcoord's if the broker did not have it a moment ago.
//   - Otherwise the owner is unknown. The node asks the broker, and sends the request again.
//
// The shard asks in the same step that handles the request, so no request can slip past a move.
//
// # Hidden names
//
// A name is hidden if kcoord's account may not describe it. That says nothing about the broker, so the owner stays
// unknown. The node that has the client's connection then asks there, and passes the result on in [Question.Found].
// Callers without such a connection get [ErrHidden].
//
// # Stamps
//
// A node asks for the owner before it forwards a request, and again before it relays the response. It relays the
// response only if both answers have the same [Stamp]. So a move finds everything that the broker has acknowledged to a
// client. A stamp can also change without a move, for example in a failover. The client then retries. After a take,
// kcoord handles a commit or a heartbeat itself instead. A follower keeps no answers, and asks the leader each time.
//
// # Guarded groups
//
// Only the broker can coordinate a streams group. That is not the operator's choice, so the member check stays on: the
// group has a record with the label [Guard]. The record counts while the broker has the group, whatever its type. It ends with
// a take, with an operator's give-back, or when the broker no longer has the group.
//
// # Private records
//
// A name can have records of kcoord's own, in the same log as Kafka's. Their keys have no type of Kafka's, so all
// releases index them as orphans. A release that does not know them keeps them and never reads them.
package ownership
