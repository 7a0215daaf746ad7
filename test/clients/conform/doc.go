// Package conform checks that kcoord responds as Apache Kafka does. It runs the scripted clients of package scenario,
// and compares their transcripts with those in testdata. Kafka 4.4.0 produced these, and Kafka 3.9.1 those in legacy/.
//
//	go test ./test/clients/conform                                   kcoord dev
//	go test -tags kafka ./test/clients/conform                       also a sidecar, older metadata versions and the quorum port
//	go test -tags kafka,full ./test/clients/conform                  also a gateway, and Kafka itself
//	go test ./test/clients/conform -run TestDev/group/max-size       one scenario
//	go test -tags kafka ./test/clients/conform -run TestOlder -versions 2.1,3.0
//
// A failure shows the first line that differs. The tables in exceptions_test.go and older_test.go list all scenarios
// that are left out or may differ. An entry that no longer applies is a failure. Only the scenarios in secondAttempts
// run again after a failure, and each such run prints a line with "RETRY:".
//
// kcoord leaves the groups of streams/ and share/ to the broker, so these scenarios need a real one. In all other
// scenarios, the sidecar must pass no group or transactional id through. Otherwise Kafka would be compared with itself.
//
// # Adding or changing a scenario
//
// Transcripts never come from kcoord. The TestReference tests run Kafka alone, and only they can record:
//
//	go test -tags kafka,full ./test/clients/conform -run TestReferenceBroker/group/max-size -all -record
//
// Without -all, they run only a few of the scenarios that restart Kafka or start a quorum, because these take long.
// With -all and without -run, add -timeout 1h.
//
// # Quorums
//
// Each quorum/ scenario starts its own nodes through .ci/cluster. Other tools call this script, too, so its commands and
// output must not change. Its header describes them.
package conform
