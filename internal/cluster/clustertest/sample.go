package clustertest

import (
	"github.com/kcoord/kcoord/internal/cluster"
)

// Sample returns a broker with groups of each type. Most of them have the offset 5 in partition 0 of the topic t.
func Sample() *Broker {
	b := New()
	b.Logs[0].Epochs = []Epoch{{}}
	b.Settings["offsets.retention.minutes"] = "10080"
	b.Topics = map[string]Topic{"t": {ID: [16]byte{1}, Partitions: 2}, "hidden": {ID: [16]byte{2}, Partitions: 1, IsHidden: true}}
	b.Groups = map[string]Group{
		"simple":         {Type: cluster.ClassicGroup},
		"negative":       {Type: cluster.ClassicGroup},
		"pending":        {Type: cluster.ClassicGroup, HasPending: true},
		"denied":         {Type: cluster.ClassicGroup, IsDenied: true},
		"classic":        {Type: cluster.ClassicGroup, Topic: "t", Members: []Member{{MemberID: "m"}}, ProtocolType: "consumer"},
		"classic-empty":  {Type: cluster.ClassicGroup, Topic: "t", ProtocolType: "consumer"},
		"consumer":       {Type: cluster.ConsumerGroup, Topic: "t", Members: []Member{{MemberID: "m"}}},
		"consumer-empty": {Type: cluster.ConsumerGroup, Topic: "t"},
		"hiding":         {Type: cluster.ConsumerGroup, Topic: "hidden", Members: []Member{{MemberID: "m"}}},
		"streams":        {Type: cluster.StreamsGroup, Topic: "t", Members: []Member{{MemberID: "m"}}},
		"streams-empty":  {Type: cluster.StreamsGroup, Topic: "t"},
		"share":          {Type: cluster.ShareGroup, Topic: "t", Members: []Member{{MemberID: "m"}}},
	}
	usual := cluster.Offset{Topic: "t", Offset: 5}
	for id, g := range b.Groups {
		if g.Type != cluster.ShareGroup {
			b.Offsets[id] = OffsetsOf(usual)
		}
	}
	b.Offsets["negative"] = OffsetsOf(cluster.Offset{Topic: "t", Offset: -1})
	b.Offsets["hiding"] = OffsetsOf(usual, cluster.Offset{Topic: "hidden", Offset: 7})
	return b
}
