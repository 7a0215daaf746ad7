// Package frameworks runs real applications that copy a topic. Every record must be copied exactly once, unless an
// auto-commit makes the cure go back. Records may then repeat, but none may be lost.
//
//	go test -tags kafka,full -timeout 40m ./test/clients/frameworks
//
// The tests need Java, Maven and Python.
//
// # Commits without a member
//
// Four applications name no member in their transactional commits: a listener of Spring Kafka with fixed partitions, one
// of Micronaut Kafka with SEND_TO_TRANSACTION, aiokafka, and librdkafka with assign(). kcoord refuses each, and each goes
// on to the next record. The test then cures its group, and follows the advice that kcoord prints. The applications keep
// their library's defaults, unless a test names other settings. The control runs Spring and Micronaut with Kafka alone.
//
// # Stray producers
//
// A producer without a member commits to the group of a healthy application from package apps. Exactly-once loops and the
// readers of other topics must go on. Plain consumers of the named topic must survive until the cure, and skip nothing.
//
// # Flink
//
// A Flink job goes through takes, a kill of the leader, restores with fewer subtasks, give-backs and the removal of
// kcoord. No transaction may stay open. Only .ci/full runs these tests. It selects them by the word Flink in their names.
package frameworks
