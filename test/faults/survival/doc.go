// Package survival runs applications of eight client libraries through routine operations, with Kafka alone as the control.
// It needs Java, Maven, Python with venv, and Node with npm. The table also needs root on Linux, ip, unshare and nsenter.
//
//	go test -tags kafka ./test/faults/survival                          a rebalance, and librdkafka while gateways change their leader
//	go test -tags kafka,full -v -timeout 90m ./test/faults/survival     also more rebalances, the table and an upgrade; the table needs an idle machine
//
// Flags select a part of the table. RAPID_SEED chooses the order of the operations, and the broker that they hit:
//
//	go test -tags kafka,full -v ./test/faults/survival -run 'Table/(kafka|sidecars)' -apps 'java|sarama' -operations 'kill|pause'
//
// # Applications
//
// The applications are in test/helpers/apps. Each library has a plain consumer for each of its protocols, and an exactly-once
// loop. They keep the library's default timeouts and retries. They handle errors as its documentation says, and no better.
//
// librdkafka also runs under a software name that kcoord cannot know. kafka-go has only an exactly-once loop, whose
// producers share their connections.
//
// # Network
//
// In the table, each broker has a network namespace, which it shares with at most one node. The operations cut-off and vanish
// drop the packets of open connections. The namespaces have no route to the outside, and end with the test.
//
// # Results
//
// A pause is the time between two commits for one partition. An application fails an operation if it exits or hangs, or if
// its longest pause is more than 5 s longer than with Kafka alone. It also fails if it exits while no operation runs.
// Every application fails if it skips a record, or if its output is not an exact copy. No operation gets a second attempt.
//
// kcoord's leader coordinates all applications. For a fair comparison one broker does too, because each of the two
// internal topics has a single partition.
//
// # Rebalances
//
// The tests TestRebalance* run plain consumers of five libraries without a fault, and kcoord has its default settings. Each
// library creates its topic. Two members share its four partitions, read a thousand records, commit and leave. Then the library's
// admin client and its producer run, and a third member must read exactly the new records. The tag "full" adds
// a sidecar and a quorum's follower.
//
// # Waits
//
// The tests TestWaitFor* let plain consumers wait for their group's cure and for a stopped broker. Each must then read from its
// committed offset, without a restart. They take about seven minutes, and add librdkafka 1.9.
//
// # Restores
//
// TestRestores runs all applications through a forced downgrade with each of its two ways back, through the restore of a backup, and
// through the recovery of a quorum. It restarts an application only where the manual says so. kcoord stops only while all records
// are committed, so each output must be an exact copy. The test takes about six minutes.
//
// # Aborts
//
// TestAbortAfterCrash lets ten libraries abort a transaction during which kcoord has crashed, with an id of each owner. Each
// must then commit its next transaction at once. In a second trial, a record of the aborted transaction reaches the broker after
// the abort. That record must never be committed, and afterLateRecord lists what the application must do to go on.
// These applications have long timeouts and many retries, and the test takes about two minutes.
//
// # Duplicates
//
// TestDuplicates runs a busy producer of librdkafka without idempotence while gateways stop and return. In the control,
// brokers do so. The gateways may duplicate two more batches than the control, because two controls differ too.
//
// # Tolerances
//
// These tolerances apply to the control too. Add a row only after you have seen the failure with Kafka alone.
//
//	Applies to     Tolerance                                   Reason
//	all            A pause may be 5 s longer (margin)          Libraries back off in random steps, so two controls differ too
//	all            A pause has no limit if the application     There is no pause to compare with. An exit or a hang with
//	               exits or hangs in the control               kcoord still fails
//	all            A fault ends after 25 s (outageLimit). An   Some libraries wait for a dead broker's return. The wait
//	               application hangs if it needs more than     counts as a pause
//	               another 50 s to continue (hangLimit)
//	vanish         The silence lasts only 11.5 s (silence)     After a longer one, kafka-python's producer ends for good
//	kill-broker    The brokers' session is 6 s (shortSession)  With the default, kafka-python pauses for 9 or 16 s by chance
//	kafkajs        Its loop may pause, hang and exit           It ends for good if its coordinator changes during an EndTxn.
//	               (failsWithKafka)                            Only in the control may it also repeat records
//	kafkajs        Its plain consumer commits automatically    commitOffsets tries the old coordinator for 30 s
//	kafkajs        kafkajs_open.js may take 30 s to connect    The default of 1 s is too short for a busy machine
//	kafka-python   Its loop patches await_ready                It hangs for good once its coordinator refuses a connection
//	kafka-python   A poll waits for 300 s                      A poll that times out during a join can lose the assignment
//	kafka-python   In TestRestores, its consumer may exit      poll can raise an error while all brokers refuse connections
//	librdkafka     Its loop repeats committed()                The call fails with NOT_COORDINATOR after the coordinator has moved
//	aiokafka       A rebalance waits for the transaction       It does not wait for pending offsets, and would repeat records
//	kafka-go       Its loop repeats each request               The library repeats none
//	sarama         It repeats Consume, commits and aborts      The library returns errors that a client may retry
//
// # Allowances for kcoord alone
//
// The control gets none of these, so each one is a limit of kcoord.
//
//   - The consumer of kafkajs may pause 10 s longer than in the control, because gateways and coordinator brokers have no
//     partitions (idleFetcherDelay). In restart-brokers, it may pause 15 s longer.
//   - After a give-back, groups may pause 8 s longer, because their members must join again (initialRebalanceDelay).
//   - In cut-off, applications may pause for 45 s (cutOffLimit). They must find the new leader while the fault lasts. The
//     control's fault ends after 11.5 s, because clients can stay stuck on the broker until it ends.
//   - If a sidecar dies or is cut off, the test stops its broker, as kcoord guard does.
//   - The loops of aiokafka, kafkajs and kafka-go are exempt from the member check (kcoordSettings).
//   - aiokafka's client id begins with "aiokafka-". Otherwise kcoord does not guard it against late requests.
//   - TestNamesOfTheBroker leaves out kafkajs.
package survival
