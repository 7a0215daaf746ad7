package cluster

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// MirrorMember is the member id with which kcoord joins a consumer group at the broker while it copies offsets there. The member
// normally leaves at once. If kcoord is interrupted, the member stays. The broker then refuses commits until the member leaves or
// its session ends.
const MirrorMember = "kcoord-mirror"

// The member epochs with which a heartbeat joins and leaves a consumer group.
const (
	JoinEpoch  int32 = 0
	LeaveEpoch int32 = -1
)

// MirrorHeartbeat returns the heartbeat with which kcoord's temporary member (see MirrorMember) joins or leaves a group at the
// broker.
func MirrorHeartbeat(group string, epoch int32) *kmsg.ConsumerGroupHeartbeatRequest {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch = group, MirrorMember, epoch
	req.RebalanceTimeoutMillis, req.SubscribedTopicNames, req.Topics = 1000, []string{}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	return req
}

// HasMirrorMember reports whether kcoord's temporary member, MirrorMember, is in the group.
func (p Presence) HasMirrorMember() bool { return slices.ContainsFunc(p.Members, isMirror) }

// HasClients reports whether a classic group or a consumer group has members other than kcoord's own MirrorMember.
func (p Presence) HasClients() bool {
	return p.HidesMembers || slices.ContainsFunc(p.Members, func(m Identity) bool { return !isMirror(m) })
}

func isMirror(m Identity) bool { return m.MemberID == MirrorMember }
