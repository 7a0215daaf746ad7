//go:build linux

package main

import "github.com/kcoord/kcoord/test/helpers/rig"

// relay compares a client of the leader with a client of a follower. CPU is that of all three sidecars.
func (b *bench) relay() {
	b.report([]*server{b.startSplit("at the leader", "1"), b.startSplit("at a follower", "2")}, b.commitLoad(b.partitions[0], 0))
}

// startSplit starts sidecars on new brokers, and lets a node lead the quorum. The first broker gets all groups.
func (b *bench) startSplit(name, leader string) *server {
	settings := b.kcoordSettings()
	settings["offsets.mirror.enable"] = "false" // it would compete with the next turn
	split := rig.NewSplit(b.t, 1, 3, rig.Settings{"offsets.topic.num.partitions": "1"}, settings)
	split.StartSplit()
	b.createTopic(split.Data[0])
	split.Kcoord.Admin("quorum", "transfer", leader)
	s := kcoordServer(name, split.Kcoord)
	s.address = split.Kcoord.Nodes[0].Address
	return s
}
