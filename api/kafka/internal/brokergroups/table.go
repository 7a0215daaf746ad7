package brokergroups

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
)

// APIs contains this package's lines of the dispatch table.
var APIs = []call.API{
	{Key: kmsg.StreamsGroupHeartbeat, Max: 1, Optional: true, Handle: call.Decoded(streamsGroupHeartbeat), Parks: true},
	{Key: kmsg.StreamsGroupDescribe, Max: 1, Optional: true, Handle: call.Decoded(streamsGroupDescribe)},
	{Key: kmsg.StreamsGroupTopologyDescriptionUpdate, Max: 0, Optional: true},

	{Key: kmsg.ShareGroupHeartbeat, Min: 1, Max: 1, Optional: true, Handle: call.Decoded(shareGroupHeartbeat), Parks: true},
	{Key: kmsg.ShareGroupDescribe, Min: 1, Max: 1, Optional: true, Handle: call.Decoded(shareGroupDescribe)},
	{Key: kmsg.DescribeShareGroupOffsets, Max: 1, Optional: true, Handle: call.Decoded(describeShareGroupOffsets)},
	{Key: kmsg.AlterShareGroupOffsets, Max: 0, Optional: true, Handle: call.Decoded(alterShareGroupOffsets), Parks: true},
	{Key: kmsg.DeleteShareGroupOffsets, Max: 0, Optional: true, Handle: call.Decoded(deleteShareGroupOffsets)},

	// Clients send these to the leader of a partition.
	{Key: kmsg.ShareFetch, Min: 1, Max: 2, Optional: true, Polls: true},
	{Key: kmsg.ShareAcknowledge, Min: 1, Max: 2, Optional: true},

	// Brokers send these to each other, through their sidecars.
	{Key: kmsg.InitializeShareGroupState, Max: 0, Optional: true},
	{Key: kmsg.ReadShareGroupState, Max: 0, Optional: true},
	{Key: kmsg.WriteShareGroupState, Max: 1, Optional: true},
	{Key: kmsg.DeleteShareGroupState, Max: 0, Optional: true},
	{Key: kmsg.ReadShareGroupStateSummary, Max: 1, Optional: true},
}
