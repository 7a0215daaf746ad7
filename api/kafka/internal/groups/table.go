// Package groups handles the requests about groups and their members.
package groups

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
)

// APIs contains this package's lines of the dispatch table.
var APIs = []call.API{
	{Key: kmsg.JoinGroup, Max: 9, Handle: call.Decoded(joinGroup), Parks: true},
	{Key: kmsg.Heartbeat, Max: 4, Handle: heartbeat, Pipelined: true, SurvivesTake: true},
	{Key: kmsg.LeaveGroup, Max: 5, Handle: call.Decoded(leaveGroup)},
	{Key: kmsg.SyncGroup, Max: 5, Handle: call.Decoded(syncGroup), Parks: true},
	{Key: kmsg.DescribeGroups, Max: 6, Handle: call.Decoded(describeGroups)},
	{Key: kmsg.ListGroups, Max: 5, Handle: call.Decoded(listGroups)},
	{Key: kmsg.DeleteGroups, Max: 3, Handle: call.Decoded(deleteGroups)},
	{Key: kmsg.ConsumerGroupHeartbeat, Max: 1, Handle: consumerGroupHeartbeat},
	{Key: kmsg.ConsumerGroupDescribe, Max: 1, Handle: call.Decoded(consumerGroupDescribe)},
}
