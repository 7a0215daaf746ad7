// Package securitytest tests kcoord in front of Apache Kafka with SASL, TLS and an authorizer. It needs Java, Maven
// and Python.
//
//	go test -tags kafka ./test/setups/securitytest
//	go test -tags kafka,full -timeout 30m ./test/setups/securitytest
//
// The first command uses one broker with ACLs. It tests four client libraries, rights, sessions and clients that never
// log in. The tag full adds an authorizer without ACLs, a restart of the broker, and three brokers with a gateway, a
// quorum of gateways and a quorum of sidecars.
//
// rig.Secured describes the brokers' listeners and users. kcoord's listeners have the same names as the brokers'.
// test/clients/oldclients tests clients of Kafka 0.10 and 0.11 with SASL.
package securitytest
