// Package clienttest tests kcoord with real client libraries: franz-go, sarama and segmentio/kafka-go. They connect
// over sockets to `kcoord dev`, which runs as a child process, so that tests can kill it with SIGKILL. The package
// contains only tests.
//
// # What the tests check
//
// A response to a client is a promise. Once a commit was acknowledged, or a fetch has returned its offset, no client
// may get the offset of an earlier commit any more. This must be true however often kcoord is killed. The type ledger
// records these offsets. The checks do not depend on timing, and no test sleeps. Tests wait for conditions, with a time
// limit that only failures reach.
//
// Two tests check the same promise from two sides:
//
//   - TestCommitsAreLinearizable (linear_test.go) records every commit and fetch on raw connections. The library
//     porcupine then searches for an order of the requests that explains all responses. A commit without a response may
//     or may not have happened.
//   - TestKillLoop (killloop_test.go) does not look at requests. Its consumers must see every record, however often
//     kcoord is killed.
package clienttest
