// Package ecosystem runs Kafka Streams, Kafka Connect and MirrorMaker 2 through kcoord, each with exactly-once
// processing. It also runs share consumers. kcoord is the sidecar of a real Apache Kafka, has its default settings, and
// is killed once in each run. One test moves Streams and Connect to kcoord and back instead.
//
//	go test -tags kafka,full ./test/clients/ecosystem
//
// The tests need Java and Maven. Each one checks the records, and who has served the groups and transactions.
package ecosystem
