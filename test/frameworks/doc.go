// Package frameworks runs real applications whose transactional commits name no member: a listener of Spring Kafka with
// fixed partitions, one of Micronaut Kafka with SEND_TO_TRANSACTION, aiokafka, and librdkafka with assign(). All go on to
// the next record after a refusal.
//
//	go test -tags kafka,full ./test/frameworks
//
// The tests need Java 17, Maven and Python. kcoord refuses each application. The test then cures its group and follows the
// advice that kcoord prints, and every record must be copied exactly once. The control runs Spring and Micronaut with Kafka alone.
package frameworks
