// Package findings checks that kcoord reports nothing about healthy applications, and each accident exactly once.
//
//	go test -v -tags kafka,full -timeout 30m ./test/extras/findings
//	go test -v -tags kafka,full -timeout 60m ./test/extras/findings -healthy 30m
//
// The tests need Java, Maven and Python. Kafka 3.9.1 and 4.4.0 run at the same time, and -run /4.4.0 selects one.
// Each broker has three kcoords: a watch that reads the log, a watch that polls, and a gateway. Both watches observe
// the applications that connect to the broker. A second set of applications connects to the gateway.
//
// A set has consumers of Java and librdkafka with both protocols and with assign(), Kafka Streams with both protocols,
// a Connect sink, and MirrorMaker with offset sync. Kafka 3.9.1 has no streams groups, and only its gateway offers the
// consumer protocol. MirrorMaker's connectors run in the Connect worker, and their source is a `kcoord dev`. To save
// CPU, the applications of a broker are threads of one JVM and one Python process.
//
// In the healthy time, records arrive in bursts, the applications and the broker restart, and the broker pauses once.
// All groups must catch up after each of these steps. Each finding, and each event that looks like an accident, fails
// the test with a line that contains "FALSE". The test then goes on. A group may be not-judged only until shortly after
// its first commit, or after the broker's return. In a group without members, kcoord cannot tell a burst from a tool.
// So an event that says "may have" is only logged there, with "SUSPICION".
//
// If the broker lacks CPU, its restart can take more than a minute, and groups really are stuck. The test logs how long
// each step takes.
//
// Then the accidents happen. Each needs one finding, one log line and one count within a minute. The printed command
// must restore the offsets, leader epochs and metadata, or refuse with a reason. Only one kcoord can undo an accident,
// so each kcoord has its own copy of the applications that suffer one.
package findings
