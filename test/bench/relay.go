//go:build linux

package main

import (
	"slices"

	"github.com/kcoord/kcoord/test/rig"
)

// relay compares a client of the leader with a client of a follower. CPU is that of all three sidecars.
func (b *bench) relay() {
	settings := b.kcoordSettings()
	settings["offsets.mirror.enable"] = "false" // it would compete with the next turn
	split := rig.NewSplit(b.t, 1, 3, nil, settings)
	split.Start()
	b.createTopic(split.Data[0])
	leader := kcoordServer("at the leader", split.Kcoord)
	follower := *leader
	follower.name = "at a follower"
	follower.address = split.Kcoord.Nodes[slices.IndexFunc(split.Kcoord.Nodes, func(n *rig.Node) bool { return n != leader.kcoord })].Address
	b.report([]*server{leader, &follower}, b.commitLoad(b.partitions[0], 0))
}
