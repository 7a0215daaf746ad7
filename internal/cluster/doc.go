// Package cluster sends kcoord's own requests to the broker that coordinates a group or transactional id, or that leads a
// partition.
//
// # One broker's answer may be stale
//
// A broker that has lost contact with the controller keeps answering. It still claims to lead its partitions, and shows their old
// contents, while another broker accepts writes. So each call asks up to three brokers for the leader. If their answers differ,
// the answer with the highest leader epochs wins. No route is cached, so a response includes all that was acknowledged before the
// call.
//
// At least two brokers must answer, unless the cluster has only one. If one broker of two is silent, kcoord cannot tell whether
// that broker is dead, or is a new leader that kcoord cannot reach. Topic, Locate and Confirm then accept one answer, so that new
// groups can start. Coordinator and Leader fail, because kcoord relies on their answers when it takes over a group or
// transactional id, or gives one back to the broker.
//
// The subpackages also query the brokers, log in to them, or interpret their answers. Of the other folders in internal, it may
// import model, net, panics, text and wait.
package cluster
