// Package peer has no code. The packages below it define the messages that the nodes of a quorum send each other outside raft. A
// quorum upgrades one node at a time, so each message must stay compatible with the latest release.
//
// Of the other folders in internal, it may import model and wait.
package peer
