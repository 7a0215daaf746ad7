// Package hostacl applies the ACLs that name a host.
//
// A broker sees every client at kcoord's address, and Kafka's protocol cannot pass on the client's. So a denial for the
// client's address has no effect at the broker, and a grant for kcoord's address applies to all clients. kcoord therefore
// reads the ACLs, and evaluates them for the client's address like Kafka's StandardAuthorizer.
//
// The result only takes rights away: the broker still decides all other requests. A client that an ACL allows only at its own
// address needs a second ACL for kcoord's address.
//
// kcoord refuses a request if an ACL for a host withholds a necessary right at the client's address. This decision does not use
// kcoord's own address, which a NAT may change.
//
// While the ACLs are unknown, kcoord admits only the clients at its own address, those that may read the ACLs themselves, and
// brokers that the last known ACLs admit. The data folder keeps these ACLs for the next start.
//
// A response can name resources that its request does not. The node that the client is connected to removes the hidden ones, so it
// does not matter whether a shard, the broker or the quorum's leader has answered. kcoord does not filter the lists of all
// partitions and of delegation tokens. It refuses these requests if its own address may see more than the client's.
//
// Some requests need a right either on the cluster or on a topic. With allow.everyone.if.no.acl.found=true, a resource without
// ACLs gives that right. kcoord finds out about the setting by testing a right on such a resource.
//
// # Differences from Kafka
//
// docs/reference/differences.md lists the main ones. These are intended too:
//
//   - If a streams member may not create a missing internal topic, its connection is closed until the topic exists. Kafka lets
//     the member wait.
//   - If a regular expression in a group of the broker matches a hidden topic, the member's assignment lacks that topic, but the
//     group still counts it as assigned. Kafka ignores the topic.
//   - The authorized operations in a response, and the settings of a new topic, are the broker's answer for kcoord's address.
package hostacl
