// Package hostacl applies the ACLs that name a host.
//
// A broker sees every client at kcoord's address, and Kafka's protocol cannot pass on the client's. So a denial for the
// client's address has no effect at the broker, and a grant for kcoord's address applies to all clients. kcoord therefore
// reads the ACLs, and evaluates them for the client's address like Kafka's StandardAuthorizer.
//
// The result only takes rights away: the broker still decides all other requests. A client that an ACL allows only at its own
// address needs a second ACL for kcoord's address.
//
// A request is refused if it needs a right that the client lacks at its address, and an ACL for a host is a reason for
// that. This does not depend on kcoord's own address, which a NAT may change. Only requests that list all names use that
// address, because the broker filters a list correctly unless kcoord's address has more rights than the client's.
//
// allow.everyone.if.no.acl.found does not matter, because it applies only to resources without ACLs.
package hostacl
