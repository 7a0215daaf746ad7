// Package brokergroups handles the requests of streams groups (KIP-1071) and share groups (KIP-932). Only the broker
// coordinates these groups, but they share their names with kcoord's groups.
//
// # Requests that create a group
//
// FindCoordinator does not name the type of a group, so a client with a new name is sent to kcoord. Its first heartbeat
// claims the name for the broker. If another broker is the coordinator, the client gets NOT_COORDINATOR, and its next
// FindCoordinator is passed through.
//
// As in Kafka, an empty classic group can become a streams group. kcoord first gives it back with its offsets. For its
// other groups, kcoord answers GROUP_ID_NOT_FOUND.
//
// A streams group that reaches the broker in one of these ways keeps the member check: see package ownership.
//
// A refused join must change no owner. So the broker first gets a trial, which it checks like the join and which cannot
// create the group. If it still refuses the join, the claim ends, and kcoord takes its group back.
//
// # Other requests
//
// The broker gets them whoever owns the name, because it checks the client's rights and the fields. But it may not be
// the coordinator of a name that kcoord owns. The client would then be sent to kcoord again and again, so it gets the
// answer for a missing group instead.
//
// # Differences from Kafka
//
//   - The first heartbeat of a new streams or share group may get NOT_COORDINATOR, so the client looks again.
//   - A name stays with the broker for 15 s after a streams or share group has used it, even for a classic group.
//   - An empty streams group that becomes classic again stays at the broker until it is taken.
//   - A long ShareFetch response through a gateway may lack a new leader's address, because it keeps its length.
//   - New members get UNSUPPORTED_VERSION while a node of the quorum runs a release without these groups.
package brokergroups
