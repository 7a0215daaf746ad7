//go:build kafka

// Package difftest sends the same random sequences of requests to a real Kafka and to kcoord, and compares the
// responses.
//
// The package is not part of `go test ./...`, because it needs a running Kafka. scripts/difftest.sh starts everything
// and runs it. If the servers are already running, use this command:
//
//	go test -tags kafka ./test/difftest -kafka HOST:PORT -kcoord HOST:PORT -sequences 2000 [-weird]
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
// ends without a verdict if the machine was so slow that a timer may have fired in only one coordinator.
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
//   - With -transactions, sequences have no group members.
//   - With -restart COMMAND, kcoord is killed in the middle of sequences and Kafka is not. Afterwards both must still
//     have the same stored state.
//
// Records are written to a topic that belongs to the sequence. At the end the committed records and the partitions'
// producer states are compared.
//
// TestStorms (-storms N) sends concurrent requests to kcoord only. TestLateRecords pauses the broker behind kcoord and
// needs -pause 'kill -STOP PID; echo; sleep 0.3; kill -CONT PID'.
//
// # Setup
//
// Kafka and kcoord use the settings of ../shared/conform, with two changes:
//
//   - offsets.retention.check.interval.ms=86400000. Otherwise Kafka and kcoord would delete empty groups at different
//     times.
//   - offsets.topic.num.partitions=4 for kcoord. Kafka has the same number, and some requests name these partitions.
//
// kcoord needs a broker of its own with transaction.partition.verification.enable=false. The other Kafka, with which
// kcoord is compared, must verify partitions. To test transaction.version=1, set it in both Kafkas and in kcoord.
//
// # Accepted differences
//
// docs/differences.md lists the intended differences. These appear only here:
//
//   - kcoord's broker does not verify producers. It accepts any first sequence number from a producer that it does not
//     know.
//   - If a partition knows a later epoch than the transaction coordinator, both Kafka and kcoord refuse the records.
//     But by then kcoord has already added the partition to the transaction.
//   - Kafka never answers some joins and syncs, so requests behind them on the same connection wait forever. kcoord
//     answers and continues.
//   - A failed Produce with acks=0 closes the connection. kcoord closes it when its broker does, and may have processed
//     further requests by then.
//   - For up to a second after a topic was recreated directly at the broker, kcoord may not know the new topic yet. If
//     a commit contains the topic's name, kcoord stores the offset for the old topic, like a Kafka whose metadata lags.
//     The offset is then deleted with the old topic's other offsets.
//
// The package sends no requests of consumer groups (KIP-848), share groups or streams groups, because kcoord does not
// serve them.
package difftest
