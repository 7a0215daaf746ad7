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
// # What replaces the brokers' verification
//
// A broker verifies nothing with transaction.partition.verification.enable=false and Produce 11 or earlier. This list shows
// each check that Kafka 4.4.0 makes with verification on, and what kcoord does in its place. kcoord makes these checks even if the
// broker verifies, because its markers must wait for the records in flight:
//
//   - ReplicaManager asks the coordinator whether the producer id and the epoch are current, and whether the ongoing transaction
//     has the partition. ProduceChecker asks the same with txn.BeginWrite.
//   - In transaction version 2 it adds the partition, and retries for 100 ms while the previous transaction completes. So does
//     txn.AddImplicit.
//   - AddPartitionsToTxnManager and ReplicaManager turn the coordinator's errors into codes that the producer's version knows
//     or retries. So does ProduceChecker.ProduceCode.
//   - UnifiedLog refuses a batch if a marker was written since its verification (VerificationGuard). kcoord's markers wait for
//     the batch, or have a later epoch: see writes.go in package txn.
//   - ProducerAppendInfo refuses a first batch whose sequence number is above the lowest one in its VerificationStateEntry, or
//     is not 0 in version 2. See package firstbatch.
//   - The group coordinator verifies or adds its partition for a TxnOffsetCommit, with the same guard. See txn.VerifyOffsets,
//     txn.BeginOffsets, and package coordinator.
//
// The broker still refuses old epochs, recognizes duplicates, and checks the sequence numbers of the producers that it knows.
//
// If the broker owns the transactional id, it verifies writes of transaction version 2 itself, and package brokertxns verifies
// those of version 1. But the broker's markers do not wait for a write that kcoord has already forwarded.
//
// # What the clients of a gateway see
//
// Brokers without a port are hidden, because clients would find another coordinator at their real address. The port of a
// dead broker refuses connections, so that producers wait for a new leader without using up their retries. Each new
// connection to a broker is checked for its cluster id and node id, because another broker may have taken the address.
//
// A client's connection to the coordinator may also use a broker. When that broker stops, a gateway without a quorum closes the
// connection. In a quorum, the connection stays open unless one of its requests waits for the broker, and its next request goes
// to another broker. A SASL login cannot move to another broker. So a connection with such a login ends with its next request
// for a broker, or at once if kcoord checks the client's rights.
//
// All ports name the same coordinator for a key, and each group is listed at one port. In a quorum, Metadata lists the
// leader as a broker, because many clients look up the coordinator's address there. Some clients never return to their
// bootstrap servers, so Metadata lists all running voters for them. DescribeCluster has the same list, because
// tools ask each of its brokers for the groups.
package proxy
