// Package proxy passes requests on to brokers and their responses back to clients.
//
// It does not know the client's connection. Package kafka owns that connection, its reader and the order of responses.
// When a request has its place in this order, package kafka passes the reader to BrokerConn.Forward. When it is the
// turn of the response, package kafka passes the client's socket to BrokerConn.Relay.
//
// Requests and responses are streamed without decoding, with two exceptions:
//
//   - A Gateway replaces the brokers' addresses with its own (broker_addresses.go, node_endpoints.go).
//   - A Produce of a transaction is checked by ProduceChecker, because brokers would ask their own coordinator about
//     the transaction. Refused partitions are taken out, and the request may be sent in an older version.
//
// An Exchange sends requests that kcoord has built itself, such as the translations of old requests.
//
// The coordinator knows which transactional Produce requests are in flight. When the broker has answered one, or its
// connection has broken, the shard of the transaction must be told before the client gets the response
// (Produce.TakeEnded). Otherwise an abort could end the transaction while records may still arrive.
//
// # What the clients of a gateway see
//
// Brokers without a port are hidden, because clients would find another coordinator at their real address. The port of a
// dead broker refuses connections, so that producers wait for a new leader without using up their retries. Each new
// connection to a broker is checked for its cluster id and node id, because another broker may have taken the address.
//
// All ports name the same coordinator for a key, and each group is listed at one port. In a quorum, Metadata lists the
// leader as a broker, because many clients look up the coordinator's address there. Some clients never return to their
// bootstrap servers, so Metadata lists all running voters for them.
package proxy
