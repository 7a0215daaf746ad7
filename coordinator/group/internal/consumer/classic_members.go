package consumer

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
	"github.com/kcoord/kcoord/groupmeta"
)

// ClassicJoin handles a JoinGroup request. The group has no join phase and no leader: the member moves towards its
// target as with a heartbeat, and its generation is its member epoch.
func (g *Group) ClassicJoin(r *kmsg.JoinGroupRequest, client kind.Client, needsID bool) *kmsg.JoinGroupResponse {
	cat, id := g.catalog(), r.MemberID
	if id == "" {
		id = g.newMemberID()
	}
	switch code := g.mayJoin(cat, r, id); {
	case code != none:
		return kind.JoinError(code, "")
	case r.MemberID == "" && r.InstanceID == nil && needsID:
		return kind.JoinError(memberIDRequired, id)
	case r.MemberID != "" && r.InstanceID != nil:
		if _, failure := g.find(id, r.InstanceID); failure != nil {
			return kind.JoinError(failure.Code, "")
		}
	}
	sub, ok := decodeSubscription(r.Protocols[0].Metadata)
	if !ok {
		return kind.JoinError(inconsistentGroupProtocol, "")
	}
	mb := g.joiner(id, r.InstanceID)
	next := classicInfo(mb.info, sub, client, r.InstanceID, r.RebalanceTimeoutMillis)
	next.ClassicMemberMetadata = &groupmeta.ClassicMemberMetadata{SessionTimeoutMs: r.SessionTimeoutMillis, SupportedProtocols: distinct(r.Protocols)}
	if failure := g.checkInfo(mb, id, &next); failure != nil {
		return kind.JoinError(failure.Code, "")
	}

	wasConsumer, epoch := g.static(r.InstanceID) == mb && !mb.isClassic(), g.meta.Epoch
	if mb.id != id {
		g.replace(cat, mb, id)
	}
	resubscribed := g.update(cat, mb, next)
	downgrades := wasConsumer && g.mayDowngrade(cat)
	g.noticeTopics(cat)
	if !downgrades {
		g.updateTarget(cat)
	}
	if !downgrades || g.State() != assigning {
		g.reconcile(cat, mb, claimsOf(cat, sub), resubscribed)
	}
	if downgrades {
		g.downgrade(cat, epoch)
	} else {
		g.renewSession(mb)
		g.setDeadline(mb, kind.SyncTimeout)
		g.finish()
	}
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.MemberID, resp.Generation = id, mb.epoch
	resp.ProtocolType, resp.Protocol = kmsg.StringPtr(kind.ConsumerProtocol), new(r.Protocols[0].Name)
	return resp
}

// mayJoin checks whether the group accepts a classic member.
func (g *Group) mayJoin(cat *Catalog, r *kmsg.JoinGroupRequest, id string) int16 {
	size := 0
	for _, p := range r.Protocols {
		size += len(p.Metadata)
	}
	isCommon := func(p kmsg.JoinGroupRequestProtocol) bool { return g.protocols[p.Name] == g.classics }
	switch {
	case g.s.Config.Migration == MigrateDisabled:
		return inconsistentGroupProtocol
	case g.checkRoom(id, r.InstanceID) != nil:
		return groupMaxSizeReached
	case r.ProtocolType != kind.ConsumerProtocol || !slices.ContainsFunc(r.Protocols, isCommon):
		return inconsistentGroupProtocol
	case size > g.s.MaxBatchBytes:
		return unknownServerError
	case cat == nil:
		return coordinatorLoadInProgress // the catalog is needed to look up the member's topic names
	}
	return none
}

// distinct copies the protocols of a request. If several have the same name, it keeps the first of them.
func distinct(protocols []kmsg.JoinGroupRequestProtocol) (out []groupmeta.ClassicProtocol) {
	seen := map[string]bool{}
	for _, p := range protocols {
		if !seen[p.Name] {
			seen[p.Name] = true
			out = append(out, groupmeta.ClassicProtocol{Name: p.Name, Metadata: bytes.Clone(p.Metadata)})
		}
	}
	return out
}

// classicInfo returns a copy of a member's info, updated with the values from a classic client's JoinGroup.
func classicInfo(in info, sub *kmsg.ConsumerMemberMetadata, client kind.Client, instance *string, rebalanceTimeout int32) info {
	if instance != nil {
		in.InstanceID = groupmeta.Some(*instance)
	}
	if sub.Rack != nil && *sub.Rack != "" {
		in.RackID = groupmeta.Some(strings.ToValidUTF8(*sub.Rack, "\uFFFD"))
	}
	if rebalanceTimeout != -1 {
		in.RebalanceTimeoutMs = rebalanceTimeout
	}
	in.ClientID, in.ClientHost = client.ID, client.Host
	in.SubscribedTopicNames, in.SubscribedTopicRegex = sortedSet(sub.Topics), groupmeta.Some("")
	return in
}

// findClassic returns the classic member that sent a request in a generation.
func (g *Group) findClassic(id string, instance *string, generation int32) (*member, int16) {
	mb, failure := g.find(id, instance)
	switch {
	case failure != nil:
		return nil, failure.Code
	case !mb.isClassic():
		return nil, unknownMemberID
	}
	return mb, mb.checkEpoch(generation)
}

// ClassicSync handles a SyncGroup request. It returns the member's assigned partitions.
func (g *Group) ClassicSync(r *kmsg.SyncGroupRequest) *kmsg.SyncGroupResponse {
	resp, cat := kmsg.NewPtrSyncGroupResponse(), g.catalog()
	mb, code := g.findClassic(r.MemberID, r.InstanceID, r.Generation)
	switch {
	case code != none:
		resp.ErrorCode = code
	case r.ProtocolType != nil && *r.ProtocolType != kind.ConsumerProtocol, r.Protocol != nil && !mb.offers(*r.Protocol):
		resp.ErrorCode = inconsistentGroupProtocol
	case r.Protocol != nil && *r.Protocol != protocolsOf(&mb.info)[0].Name: // the classic group chose this protocol before the upgrade
		resp.ErrorCode = g.askToJoin(mb)
	case mb.epoch != g.target.AssignmentEpoch && mb.state != unrevoked:
		resp.ErrorCode = g.askToJoin(mb)
	case cat == nil:
		resp.ErrorCode = coordinatorNotAvailable
	default:
		g.s.Timers.Cancel(&mb.deadline)
		g.renewSession(mb)
		resp.ProtocolType, resp.Protocol, resp.MemberAssignment = r.ProtocolType, r.Protocol, mb.classicAssignment(cat, mb.assigned)
	}
	return resp
}

func (mb *member) offers(protocol string) bool {
	return slices.ContainsFunc(protocolsOf(&mb.info), func(p groupmeta.ClassicProtocol) bool { return p.Name == protocol })
}

// ClassicHeartbeat handles a Heartbeat request. It asks the member to rejoin if that would bring the member closer to its target
// assignment.
func (g *Group) ClassicHeartbeat(r *kmsg.HeartbeatRequest) *kmsg.HeartbeatResponse {
	resp := kmsg.NewPtrHeartbeatResponse()
	mb, code := g.findClassic(r.MemberID, r.InstanceID, r.Generation)
	resp.ErrorCode = code
	if code != none {
		return resp
	}
	g.renewSession(mb)
	if g.classics == len(g.members) { // all members are classic and send no ConsumerGroupHeartbeat, so this request must update the group
		cat := g.catalog()
		if g.isDowngradePending && g.mayDowngrade(cat) {
			g.downgrade(cat, g.meta.Epoch)
			resp.ErrorCode = rebalanceInProgress
			return resp
		}
		g.updateTarget(cat)
	}
	if mb.epoch != g.target.AssignmentEpoch || mb.state == unrevoked || mb.state == unreleased && !g.awaitsPartition(mb) {
		resp.ErrorCode = g.askToJoin(mb)
	}
	return resp
}

// askToJoin returns the error code that makes a classic member join again, and sets a deadline for that join.
func (g *Group) askToJoin(mb *member) int16 {
	if !mb.deadline.Set() {
		g.setDeadline(mb, joinTimeout)
	}
	return rebalanceInProgress
}

// ClassicLeave handles a LeaveGroup request. Operators also use it to remove members of the consumer protocol.
func (g *Group) ClassicLeave(r *kmsg.LeaveGroupRequest) *kmsg.LeaveGroupResponse {
	resp := kmsg.NewPtrLeaveGroupResponse()
	var leaving []*member
	var reason *string
	seen := map[*member]bool{}
	for _, l := range r.Members {
		id := l.MemberID
		if static := g.static(l.InstanceID); static != nil && id == "" {
			id = static.id
		}
		answer := kmsg.LeaveGroupResponseMember{MemberID: l.MemberID, InstanceID: l.InstanceID}
		if mb, failure := g.find(id, l.InstanceID); failure != nil {
			answer.ErrorCode = failure.Code
		} else if !seen[mb] {
			seen[mb], leaving = true, append(leaving, mb)
			if len(leaving) == 1 {
				reason = l.Reason
			}
		}
		resp.Members = append(resp.Members, answer)
	}
	if len(leaving) > 0 {
		g.remove(kind.MemberLeft, reason, leaving...)
	}
	return resp
}

// latestVersion is the latest version of the subscriptions and assignments of classic consumers.
const latestVersion = 3

// decodeSubscription decodes a classic consumer's metadata. It also accepts unknown newer versions, because they begin with the
// fields of the latest known version.
func decodeSubscription(b []byte) (*kmsg.ConsumerMemberMetadata, bool) {
	sub := &kmsg.ConsumerMemberMetadata{}
	if sub.ReadFrom(b) != nil || sub.Version < 0 {
		return nil, false
	}
	for i, name := range sub.Topics {
		sub.Topics[i] = strings.ToValidUTF8(name, "\uFFFD")
	}
	return sub, true
}

// claimsOf returns the partitions that a classic consumer owns when it joins.
func claimsOf(cat *Catalog, sub *kmsg.ConsumerMemberMetadata) claims {
	owned := claims{}
	for _, o := range sub.OwnedPartitions {
		if t, exists := cat.ByName(o.Topic); exists {
			owned = append(owned, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.ID, Partitions: o.Partitions})
		}
	}
	return owned
}

// classicAssignment encodes partitions for a classic member, in the version of its subscription.
func (mb *member) classicAssignment(cat *Catalog, hs holdings) []byte {
	var version int16
	if b := protocolsOf(&mb.info)[0].Metadata; len(b) >= 2 {
		version = min(int16(binary.BigEndian.Uint16(b)), latestVersion)
	}
	return encodeAssignment(hs.named(cat), version)
}

func encodeAssignment(topics []kmsg.AssignmentTopicPartition, version int16) []byte {
	a := kmsg.ConsumerMemberAssignment{Version: version}
	for _, t := range topics {
		a.Topics = append(a.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	return a.AppendTo(nil)
}
