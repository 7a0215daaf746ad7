//go:build linux

// Command bench takes the measurements of docs/reference/performance.md, and prints them as Markdown tables.
//
//	go run ./test/bench all
//	go run ./test/bench -sizes 1000 -rounds 21 node
//	go run ./test/bench -against ./other-kcoord commits
//
// It starts kcoord and Apache Kafka itself, so it needs Java and Maven. Nothing else may run on the machine. The flag
// -h lists the modes. A mode fails if a server gives a wrong answer or loses an acknowledged commit; the other modes
// still run.
//
// The servers get their load in short turns, so that a slow minute of the machine affects all of them. A value is the
// median of the rounds. A ratio is the quotient of two values, with the range of the rounds in brackets. The modes node
// and quorum report the mean CPU time instead, which includes background work.
//
// To check that all modes work, without measuring anything:
//
//	go test -tags kafka,full ./test/bench
//
// Of the other folders in test, it may import helpers.
package main
