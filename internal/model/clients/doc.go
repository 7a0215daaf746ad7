// Package clients describes the Kafka clients of kcoord for operators, and decides whether old clients are served. A
// client is old if it sends versions of requests that Kafka 4 removed (KIP-896).
//
// A client is a client id at a host. Clients choose their ids freely, so this package limits both the length and the
// number of the ids that it keeps. It writes nothing to disk.
package clients
