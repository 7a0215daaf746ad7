// Package libraries runs the same job of a consumer group with five current client libraries: franz-go, sarama,
// confluent-kafka, aiokafka and kafkajs. They connect to a gateway of two brokers of a real Apache Kafka. kcoord
// has its default settings. franz-go and confluent-kafka run the job with both the classic and the consumer protocol.
//
//	go test -tags kafka ./test/libraries
//
// With the tag "full", each job also runs through a sidecar, and through a quorum. Package survival tests failovers.
// The tests need Java 17, Maven, Python with venv, and Node with npm. They install the libraries into the user's
// cache.
//
// A job creates a topic and produces a thousand records to its four partitions. Two members share the partitions,
// consume the records, commit, and leave. Then the job produces a hundred more records. One member joins, and must read
// exactly these. At the end the sum of the committed offsets must equal the number of records.
//
// kafkajs also commits transactions. It looks up the coordinator at a random broker before each request.
//
// The jobs for Python and Node are in testdata. Their arguments are HOST:PORT, a name for the topic and the group,
// and the protocol.
package libraries
