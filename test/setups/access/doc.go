// Package access lists each way into kcoord with those who may use it, and tries them all. It needs root on Linux, so that it can
// call as other users.
//
//	go test -tags kafka ./test/setups/access
//
// test/setups/securitytest has the rights of Kafka's clients, and test/setups/production tries the same table on a real set-up.
package access
