// Package controller is the quorum port: it serves the other nodes of the quorum and Kafka's tools for controllers.
//
// The first four bytes of a connection say what it carries. A Kafka client begins with the length of a request. Another
// node begins with bytes that would be a negative length, and that name the service Raft. The port hands such a
// connection to the replica, whose handshake checks the cluster id. If the connection is for another Service, the replica
// returns it through Deliver.
//
// A node can read and change all data. So the port needs TLS, unless it is on loopback, and it recognizes nodes by their
// certificates. Without TLS, the kernel must say that the other side is one of kcoord's operators: see package localuser.
// The same rules apply to the connections that the port opens. No broker takes part in these checks, so replication and
// auto-join work while the brokers are down.
//
// Other clients are tools, and get only Kafka's requests. The port asks a broker about a tool's rights, on a connection
// that has the tool's identity. A tool with a node's certificate has all rights, because it could also use the services.
//
// Idle or broken clients must not lock out the other nodes. So the port limits the connections that have not yet named
// a service, and those of Kafka clients. At a limit it closes the oldest connection, instead of refusing the newest.
//
// The conditions for changes of the voters are in package quorum. This package only translates its errors to Kafka's
// codes.
//
// # Rights of tools
//
// DescribeQuorum needs DESCRIBE on the cluster, and UpdateRaftVoter CLUSTER_ACTION. The other requests need ALTER.
//
// A tool that uses SASL logs in as it would on kcoord's first SASL listener, and its certificate gives it no rights. For a tool
// without SASL, the broker sees the subject of the tool's certificate, as it would on the first listener with mutual TLS.
//
// # Differences from Kafka
//
//   - During an election, DescribeCluster names the node that answers, because Kafka's tool gives up if the controller id is -1.
//   - RemoveRaftVoter gets INVALID_REQUEST unless a majority of the remaining voters is working. Kafka removes the voter
//     anyway, and loses its leader.
//   - UpdateRaftVoter may name the leader. In Kafka, that ends the leader's process.
//   - UnregisterController is not served. kcoord quorum remove does its work.
package controller
