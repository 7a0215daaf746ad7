// Package kafkatest tests kcoord as the sidecar of one real Apache Kafka broker: the migration of docs/coordinator/sidecar.md,
// transactions with late requests, crashes and a restored disk, and Kafka's tools for features and transactions. It
// also compares the report of `kcoord downgrade --source` with a running broker's folder, and with the classes of Kafka
// 3.4.0 and 3.4.1.
//
//	go test -tags kafka ./test/setups/kafkatest
//
// The tests need Java and Maven. The tag "full" adds older Java clients, librdkafka (which needs Python),
// kafka-features against `kcoord dev`, the report for a follower that compacts later than its leader, rollbacks to real
// older brokers by the report's steps, and the rescue of offsets from the folders of three killed brokers.
package kafkatest
