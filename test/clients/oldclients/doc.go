// Package oldclients runs real clients of Kafka 0.8 to 0.11 through kcoord, in front of Apache Kafka 4. It needs
// Java, Maven, micromamba and Node. The first run installs the clients into the user's cache, with an older Java and Python.
//
//	go test -tags kafka ./test/clients/oldclients
//	go test -tags kafka,full ./test/clients/oldclients
//
// The first command tests a sidecar. The tag full adds a gateway, a quorum's follower, and SASL.
//
// # The programs
//
// testdata has a program for each library. Its arguments are ADDRESS NAME USER, followed by the library's own. NAME is
// the client id, the topic and the group. The broker creates the topic. Unless USER is empty, the program logs in with
// PLAIN, and the password is the user's name. Each program takes these steps:
//
//  1. It writes 100 records without compression, and 100 with compression. Record N has the key kN and the value N.
//  2. A member of the group reads at least 60 records, commits and leaves.
//  3. It writes another 100 records with compression, so that the first member cannot have read everything.
//  4. A second member reads until both together have 300 records. It commits and leaves.
//  5. It prints a line "read KEY VALUE" for each record that a member has received.
package oldclients
