// Package difftest sends the same random sequences of requests to a real Kafka and to kcoord, and compares the
// responses.
//
// The tests start two Kafkas, and kcoord as the sidecar of the second one. They need Java and Maven. The first
// command takes about three minutes:
//
//	go test -tags kafka,full ./test/clients/difftest
//	go test -tags kafka,full -timeout 1h ./test/clients/difftest -seed 0 -sequences 2000 -storms 500 -weird
//
// The sequences have consecutive seeds. The first one is 1, and -seed 0 chooses a random one. A failure prints the flags
// that replay it.
//
// # How it works
//
// A sequence is a list of ops. An op names a client by its slot, and uses the member id, generation and producer that
// this client received last. So the same ops can run against any coordinator, and can be repeated. After a difference,
// the package removes ops from the sequence as long as the difference still occurs. Most ops behave like a real client,
// so that groups make progress.
//
// Values that differ between runs, such as member ids, are replaced by the number of the op that received them. Fields
// that no client may rely on, such as error messages and throttle times, are ignored, and lists are sorted. A sequence
// ends without a verdict if Kafka's next response depends on chance, for example on the order of a hash map. It also
// ends without a verdict if the machine was so slow that a timer may have fired in only one coordinator. A difference
// is a failure if it occurs in two of three more runs. Otherwise the test prints it after a line with "RETRY:".
//
// While a request is parked, the next op waits until both coordinators describe the groups in the same way. Otherwise
// it could overtake the parked request.
//
// # Kinds of sequences
//
//   - A third of them use short timeouts, and sometimes wait until all timers have fired.
//   - A third of them send several requests with one write. The responses must come in order, even if an earlier
//     request is parked. With -bursts all sequences do this.
//   - A quarter of them create, delete, recreate and grow topics of their own. They do this through kcoord or, with
//     -behind, directly at its broker. Additional groups show when the offsets of a deleted topic have gone. With
//     -topics all sequences do this.
//   - A third of them use consumer groups (KIP-848), and compare their descriptions after each op. Half of these also
//     have classic members, so that the group migrates (-migration-policy). With -consumers all sequences use consumer
//     groups, and with -migrations all have both kinds of members.
//   - With -transactions, sequences have no group members.
//   - With -restarts, kcoord is killed in the middle of sequences and Kafka is not. Afterwards both must still
//     have the same stored state.
//
// Records are written to a topic that belongs to the sequence. At the end the committed records and the partitions'
// producer states are compared.
//
// With -transaction-version 1, both Kafkas and kcoord use the older protocol of transactions.
//
// # Tests of kcoord alone
//
// TestStorms sends concurrent requests about the same transactions (-storms N). TestLateRecords ends transactions while
// kcoord's broker is paused (-pauses N). After both, no transaction may stay open.
//
// # Accepted differences
//
// docs/reference/differences.md and the comments of the coordinator's packages list the intended differences. These appear only here:
//
//   - kcoord's broker does not verify producers. It accepts any first sequence number from a producer that it does not
//     know.
//   - If a partition knows a later epoch than the transaction coordinator, both Kafka and kcoord refuse the records.
//     But by then kcoord has already added the partition to the transaction.
//   - Kafka never answers some joins and syncs, so requests behind them on the same connection wait forever. kcoord
//     answers and continues.
//   - A classic member may join its consumer group again with ConsumerGroupHeartbeat and the same member id. Kafka then
//     still removes it for a missing SyncGroup or JoinGroup. kcoord drops that deadline with the member's next assignment.
//   - A failed Produce with acks=0 closes the connection. kcoord closes it when its broker does, and may have processed
//     further requests by then.
//   - For up to a second after a topic was recreated directly at the broker, kcoord may not know the new topic yet. If
//     a commit by name continues from the old offset, kcoord stores it for the old topic, like a Kafka whose metadata lags.
//     The offset is then deleted with the old topic's other offsets.
//
// The package sends no requests of share groups or streams groups, because kcoord leaves them to its broker.
// TestDifferences fails if kcoord passes any other group or transactional id through.
package difftest
