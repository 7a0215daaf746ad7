// Package cluster sends kcoord's own requests to the broker that coordinates a name or leads a partition.
//
// # One broker's answer may be stale
//
// A broker that has lost the controller keeps answering. It still claims to lead its partitions, and shows their old
// contents, while another broker accepts writes. So each call asks up to three brokers for the leader. If
// they differ, the highest leader epochs count. No route is cached, so a response includes all that was acknowledged
// before the call.
//
// Two brokers must answer. In a cluster of two brokers, a dead broker looks like a new leader that kcoord cannot reach.
// Topic, Locate and Confirm then accept one answer, so that new groups can start. Coordinator and Leader fail, because
// moves rely on them.
//
// The packages below it also ask the brokers, log in there, or judge their answers. Of the other folders in internal, it may
// import model, net, panics, text and wait.
package cluster
