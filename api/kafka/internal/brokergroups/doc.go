// Package brokergroups handles the requests of streams groups (KIP-1071) and share groups (KIP-932). Only the broker
// coordinates these groups, but their group ids are in the same namespace as those of kcoord's groups.
//
// # Requests that create a group
//
// FindCoordinator does not name the type of a group, so a client with a new group id is sent to kcoord. Its first heartbeat
// makes the broker the owner of that id (a claim). If another broker is the coordinator, the client gets NOT_COORDINATOR, and
// its next FindCoordinator is passed through.
//
// As in Kafka, an empty classic group can become a streams group. kcoord first gives that group and its offsets back to the
// broker. For any other group that kcoord owns, it answers GROUP_ID_NOT_FOUND.
//
// If a streams group reaches the broker in one of these ways, kcoord still checks that its transactional commits name a
// member: see package ownership.
//
// A refused join must not change the group's owner. So the broker first gets a trial request, which it checks like the join
// but which cannot create the group. If the broker accepts the trial and still refuses the join, the claim ends, and kcoord
// takes its group back.
//
// # Other requests
//
// The broker gets all other requests, whoever owns the group id, because it checks the client's rights and the fields. But
// that broker may not be the coordinator of an id that kcoord owns. Its NOT_COORDINATOR would send the client to kcoord again
// and again, so the client gets the answer for a missing group instead.
//
// # Differences from Kafka
//
//   - The first heartbeat of a new streams or share group may get NOT_COORDINATOR, so the client looks again.
//   - A name stays with the broker for 15 s after a streams or share group has used it, even for a classic group.
//   - An empty streams group that becomes classic again stays at the broker until kcoord takes it over.
//   - A long ShareFetch response through a gateway may lack a new leader's address, because the gateway cannot change
//     the length of such a response.
//   - New members get UNSUPPORTED_VERSION while a node of the quorum runs a release without these groups.
package brokergroups
