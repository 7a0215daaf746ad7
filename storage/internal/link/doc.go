// Package link carries messages from one node of a quorum to another.
//
// A frame is a length of four bytes and a payload. Each direction has its own connection. Messages can get lost, and
// can change their order when a connection is replaced. Raft tolerates both.
//
// The receiver writes one byte at regular intervals. The sender replaces a connection on which these bytes stop, because
// TCP takes minutes to notice a partition, and backs off for a long time after one.
package link
