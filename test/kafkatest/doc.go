// Package kafkatest tests kcoord as the sidecar of one real Apache Kafka broker: the migration of docs/sidecar.md,
// transactions with late requests, crashes and a restored disk, and Kafka's tools for features and transactions.
//
//	go test -tags kafka ./test/kafkatest
//
// The tests need Java 17 and Maven. The tag "full" adds older Java clients, librdkafka (which needs Python), and
// kafka-features against `kcoord dev`.
package kafkatest
