// Command soak checks that kcoord can run under load for a long time. Well-behaved clients send requests at a fixed
// rate. In every third phase, bad clients connect to the same kcoord and misbehave in every known way.
//
//	go run ./test/faults/soak [-duration 10m] [-connections 10000] [-groups 1000] [-offsets 100000] [-seed N]
//
// A run takes some minutes longer than its duration. It compares latencies, so nothing else may run on the machine.
//
// # Processes
//
// soak uses four processes: kcoord, a second kcoord as a decoy, the bad clients together with a broker for each
// kcoord, and the good clients, which measure latencies.
//
// Each phase with bad clients follows one in which they misbehave at the decoy. Only the machine's cores are shared
// then, so an increase of the p99 latency in that phase is caused by the machine. Only a further increase is caused by
// kcoord.
//
// # What counts as a failure
//
// The good clients send each request when it is due, even if earlier ones have no response yet. The latency of a
// request is the time from its write to its response. Each member has its own connection, sends heartbeats, and commits
// its own partitions. Half of the groups use the consumer protocol. An error code, a closed connection or a rebalance of
// a good group is a failure. So is a good group that kcoord leaves to the broker at the start.
//
// After each phase with bad clients, kcoord must return to its earlier numbers of connections, goroutines and open
// files. At the end, the memory that kcoord used in the last rounds is compared with that in the first rounds.
//
// # Bad clients
//
// faults*.go contains one function for each fault. The faults have limited rates and their process has the lowest
// priority, because clients and server share the machine. A fault in a tight loop would only measure the scheduler.
package main
