package cluster

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// MirrorMember is the id with which kcoord's mirror joins a consumer group at the broker. The member normally leaves at
// once. If the mirror is interrupted, the member stays, and the broker refuses commits until it leaves or its session ends.
const MirrorMember = "kcoord-mirror"

// The member epochs with which a heartbeat joins and leaves a consumer group.
const (
	JoinEpoch  int32 = 0
	LeaveEpoch int32 = -1
)

// MirrorHeartbeat returns the request with which the mirror's member joins or leaves a group.
func MirrorHeartbeat(group string, epoch int32) *kmsg.ConsumerGroupHeartbeatRequest {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch = group, MirrorMember, epoch
	req.RebalanceTimeoutMillis, req.SubscribedTopicNames, req.Topics = 1000, []string{}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	return req
}

// HasMirrorMember reports whether the mirror's member is in the group.
func (p Presence) HasMirrorMember() bool { return slices.ContainsFunc(p.Members, isMirror) }

// HasClients reports whether a classic group or a consumer group has members other than the mirror's.
func (p Presence) HasClients() bool {
	return p.HidesMembers || slices.ContainsFunc(p.Members, func(m Identity) bool { return !isMirror(m) })
}

func isMirror(m Identity) bool { return m.MemberID == MirrorMember }
