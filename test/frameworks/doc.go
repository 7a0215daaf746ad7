// Package frameworks runs real applications whose transactional commits name no member: a listener of Spring Kafka with
// fixed partitions, and one of Micronaut Kafka with SEND_TO_TRANSACTION. Both go on to the next record after a refusal.
//
//	go test -tags kafka,full ./test/frameworks
//
// The tests need Java 17 and Maven. kcoord refuses each application. The test then follows the advice that kcoord
// prints, and every record must be copied exactly once. The control runs the applications with Kafka alone.
package frameworks
