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
package proxy
