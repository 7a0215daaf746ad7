// Package exactlyonce tests transactions under faults, with real kcoord processes in front of Apache Kafka. It needs
// Java and Maven, and with the tag full also Python.
//
//	go test -tags kafka ./test/faults/exactlyonce                      three probes
//	go test -tags kafka,full -timeout 40m ./test/faults/exactlyonce    all probes, and random faults
//
// All connections of clients and of kcoord go through proxies, which can cut them and deliver a request late:
//
//	client → front proxy → kcoord → back proxy → broker
//
// # Probes
//
// A probe is a scripted sequence. In most of them, a request arrives after its sender has given up, during the
// producer's next transaction. The request must not change that transaction, and must not leave one hanging.
//
// # Random faults
//
// Workers copy numbered records between two topics, with transactions that include their offsets (KIP-447). They use
// Java's client 4.4.0 (transaction version 2) and 3.9.1 (version 1), franz-go and librdkafka, with the classic
// protocol, the consumer protocol or both. They abort some transactions, and often leave their group. After the faults,
// the workers must finish, each record must have one committed copy in the right order, and no transaction may hang. No
// kcoord may exit by itself. A failed run shows the group, its history, the transactions and the workers' stacks.
//
// Flags change the runs. The seed repeats the choice of faults, but not the requests that they hit:
//
//	go test -tags kafka,full -v ./test/faults/exactlyonce -run RandomFaults/^gateway$ -seed 7 -duration 5m -faults cut,zombie
//
// TestCoordinatorBrokers runs the workers beside two data brokers and three coordinator brokers. It kills and restarts
// sidecars and brokers in a fixed order, and a plain producer must see no error.
//
// TestZooKeeperRestart runs them through a sidecar, while Kafka 3.9.1 restarts and lists no topics for some time.
//
// faults_test.go lists the faults. The fault "lose-data" tests the checks: it deletes kcoord's data, so the run must fail.
package exactlyonce
