// Package gatewaytest tests kcoord in front of a real Apache Kafka cluster of three brokers: as one gateway, as a quorum
// of gateways, and as a quorum of sidecars.
//
//	go test -tags kafka ./test/gatewaytest
//
// The tests need Java 17 and Maven. They share the brokers, and each one starts its own kcoord. Broker 1 is the only
// controller, so it is never killed.
package gatewaytest
