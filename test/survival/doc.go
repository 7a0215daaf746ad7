// Package survival runs applications of eight client libraries through routine operations, with Kafka alone as the control.
// It needs Java 17, Maven, Python with venv, and Node with npm. The table also needs root on Linux, ip, unshare and nsenter.
//
//	go test -tags kafka ./test/survival                          librdkafka, while gateways change their leader
//	go test -tags kafka,full -v -timeout 90m ./test/survival     also the whole table and an upgrade; the table needs an idle machine
//
// Flags select a part of the table. RAPID_SEED chooses the order of the operations, and the broker that they hit:
//
//	go test -tags kafka,full -v ./test/survival -run 'Table/(kafka|sidecars)' -apps 'java|sarama' -operations 'kill|pause'
//
// # Applications
//
// Each library has a plain consumer for each of its protocols, and an exactly-once loop. They keep the library's default
// timeouts and retries. They handle errors as its documentation says, and no better: none creates a new client or limits
// the time of a call. Such workarounds would hide the faults that this package looks for.
//
// librdkafka also runs under a software name that kcoord cannot know. kafka-go has only an exactly-once loop, whose
// producers share their connections. The loop of kafka-python patches one fault of its library. Without the patch it hangs
// once its coordinator refuses a connection, also with Kafka alone.
//
// An application's arguments are its kind (classic, consumer or copy), the bootstrap servers, a name, and a user or "". The name
// is its group, its transactional id and its output topic. It prints "read PARTITION OFFSET" for each record of the topic
// "input", and "committed" after each commit. A commit for only one partition prints "committed PARTITION".
//
// # Network
//
// In the table, each broker has a network namespace, which it shares with at most one node. The operations cut-off and vanish
// drop the packets of open connections. The namespaces have no route to the outside, and end with the test.
//
// # Results
//
// A pause is the time between two commits for one partition. An application fails an operation if it exits or hangs, or if
// its longest pause is more than 5 s longer than with Kafka alone. The constants in table_full_test.go explain the exceptions.
// Every application fails if it skips a record, or if its output is not an exact copy.
//
// kcoord's leader coordinates all applications. For a fair comparison one broker does too, because each of the two
// internal topics has a single partition.
package survival
