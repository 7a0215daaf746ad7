// Package adoption tests how groups and transactional ids pass through kcoord, and how they move between kcoord and a
// real Apache Kafka cluster of three brokers.
//
//	go test -tags kafka ./test/setups/adoption
//
// The tests need Java, Maven and Python. They share the brokers, and each one starts its own kcoord. Broker 1 is the
// only controller, so it is never killed. The tag "full" adds long runs, and a secured quorum whose leader is killed.
package adoption
