// Package kafkatest contains the tests that need a real Apache Kafka. They have the build tag "kafka".
// scripts/kafka-test.sh fetches Kafka and runs them. It needs Java and Maven.
package kafkatest
