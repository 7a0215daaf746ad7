// Package gatewaytest tests kcoord as a gateway in front of a real Apache Kafka cluster of three brokers. All files
// have the build tag "kafka". scripts/kafka-cluster-test.sh fetches what the tests need, and sets these environment
// variables:
//
//	KCOORD      path of the kcoord binary
//	KAFKA_SH    path of ../shared/kafka/kafka.sh
//	KAFKA_HOME  a new folder that contains Kafka's jars in libs-4.4.0
//
// Node 1 is a broker and the only controller. It is never killed. Topics have three replicas, so that other brokers
// take over the partitions of a killed broker.
package gatewaytest
