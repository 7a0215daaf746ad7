// Package peer has no code. The packages below it have the messages that the nodes of a quorum send each other beside raft. A
// quorum upgrades one node at a time, so a message must still suit the latest release.
//
// Of the other folders in internal, it may import model and wait.
package peer
