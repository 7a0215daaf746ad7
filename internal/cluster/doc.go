// Package cluster sends kcoord's own requests to the broker that coordinates a group or transactional id, or that leads a
// partition.
//
// # One broker's answer may be stale
//
// A broker that has lost contact with the controller keeps answering. It still claims to lead its partitions, and shows their old
// contents, while another broker accepts writes. So each call asks up to three brokers for the leader. If their answers differ,
// the one with the highest leader epochs counts. No route is cached, so a response includes all that was acknowledged before the
// call.
//
// At least two brokers must answer, unless the cluster has only one. In a cluster of two brokers, kcoord cannot tell a dead
// broker from a new leader that it cannot reach. Topic, Locate and Confirm then accept one answer, so that new groups can start.
// Coordinator and Leader fail, because moves between kcoord and the broker rely on their answers.
//
// The packages below this one also ask the brokers, log in there, or judge their answers. Of the other folders in internal, it
// may import model, net, panics, text and wait.
package cluster
