//go:build linux

package main

import "math/rand/v2"

// shape selects the partitions of a group's next commit.
type shape struct {
	name string
	has  func(g *group, partition int32) bool
}

var (
	samePartitions = shape{"same", func(*group, int32) bool { return true }}
	// changedPartitions is a client that leaves out the partitions without new records.
	changedPartitions = shape{"changed", func(*group, int32) bool { return rand.IntN(5) > 0 }}
	// twoMembers commits each half of the partitions in turn.
	twoMembers = shape{"two members", func(g *group, partition int32) bool { return int64(partition)%2 == g.sent%2 }}

	shapes = []shape{samePartitions, twoMembers, changedPartitions}
)

// commit is a groupRequest.
func (s shape) commit(c *offsetClient, g *group) error { return c.commitSome(g, s) }
