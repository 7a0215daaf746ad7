// Package clientpath tries the way that a client takes to the coordinator. That also finds faults for which kcoord has no rule.
//
// In each round, a node connects to its own listeners, and asks for Metadata and for the coordinator. Then it connects to the
// addresses in these answers, and asks who responds there. That last question needs no login, and no request needs a right or
// writes anything. Each node tries its own address and the coordinator's. Gateways, the sidecars of coordinator brokers and the
// leader also try those of all brokers.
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
// A node stores the steps that have worked, so that its restart hides no outage. It cannot tell since when a step fails if it
// has not tried that step lately, as after a start or an election. Until [Patience] has passed, the result is then unknown.
package clientpath
