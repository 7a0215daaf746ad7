// Package gatewaytest tests kcoord in front of a real Apache Kafka cluster of three brokers: as one gateway, as a quorum
// of gateways, and as a quorum of sidecars.
//
//	go test -tags kafka ./test/setups/gatewaytest
//
// The tests need Java, Maven and Python. They share the brokers, and each one starts its own kcoord. Broker 1 is the
// only controller, so it is never killed.
//
// Java, librdkafka and franz-go also run together in one group, which changes its protocol or loses its coordinator.
// Their journal shows whether a partition ever had two owners. The tag "full" adds more combinations.
package gatewaytest
