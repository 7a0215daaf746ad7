// Package clientpath tests whether clients can reach the coordinator, by taking the same steps as a client. So it also finds
// faults for which kcoord has no specific check.
//
// The test is repeated in rounds. In each round, a node connects to its own listeners, and asks for Metadata and for the
// coordinator. Then it connects to the addresses in these answers, and asks who responds there. That last question needs no
// login, and no request needs a right or writes anything. Each node tries its own address and the coordinator's. The leader and
// all gateways also try the address of each broker that clients reach through kcoord. So do all sidecars, if some brokers have no
// sidecar.
//
// A step can fail in two ways: it gets a wrong answer, or none. One rule decides what that means:
//
//	                     wrong answer       no answer
//	has never worked     a fault at once    not verified
//	has worked before    a fault once it has failed for [Patience]
//
// An address that never works from here may work for clients, for example outside a container. And a step that has worked may
// fail briefly during a restart or an election.
//
// A node stores the steps that have worked, so that its restart hides no outage. If it has not tried a step lately, as after a
// start or an election, it cannot tell how long that step has been failing. The result is then unknown until [Patience] has
// passed.
//
// [TryHandshake] is apart from these rounds. It connects only to the node's own socket, and needs no account. So it has no
// "not verified": a node must pass it.
package clientpath
