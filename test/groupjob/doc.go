// Command groupjob runs a complete job of a consumer group with a Go client library. scripts/clients-test.sh uses it
// next to similar programs for Python and Node.
//
//	groupjob franz|sarama HOST:PORT NAME
//
// NAME is used for a new topic and a new group. The job produces a thousand records to four partitions. Two members
// share the partitions, consume the records, commit, and leave. Then the job produces a hundred more records. One
// member joins, and must read exactly these. At the end the sum of the committed offsets must equal the number of
// records.
package main
