package clustertest

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
)

// Group is a group of a Broker, without its offsets.
type Group struct {
	Type         string // such as cluster.ClassicGroup
	ProtocolType string // set only for a classic group that has had members
	Epoch        int32  // set only for a consumer group
	Members      []Member
	Topic        string // the topic that the members read
	HasPending   bool   // an open transaction has a pending offset for each of the group's committed offsets
	IsDenied     bool   // kcoord's account has no right on the group
}

// Member is a member of a Group. The broker shows all its fields for a classic group, and only its id for other groups.
type Member = kmsg.DescribeGroupsResponseGroupMember

func (g Group) state() string {
	switch {
	case g.Type == "":
		return ""
	case len(g.Members) == 0:
		return "Empty"
	}
	return "Stable"
}

// Group returns the group with the given id. The result's Type is empty if the group does not exist.
func (b *Broker) Group(id string) Group {
	g := b.Groups[id]
	if g.Type == "" && b.Offsets[id] != nil {
		g.Type = cluster.ClassicGroup
	}
	return g
}

func (b *Broker) groupCode(key kmsg.Key, id string) int16 {
	return cmp.Or(b.Refusals[key], codeIf(b.Groups[id].IsDenied, kerr.GroupAuthorizationFailed))
}

func (b *Broker) listGroups() kmsg.Response {
	ids := slices.AppendSeq(slices.Collect(maps.Keys(b.Groups)), maps.Keys(b.Offsets))
	slices.Sort(ids)
	resp := &kmsg.ListGroupsResponse{ErrorCode: b.Refusals[kmsg.ListGroups]}
	for _, id := range slices.Compact(ids) {
		if g := b.Group(id); g.Type != "" && !g.IsDenied {
			resp.Groups = append(resp.Groups, kmsg.ListGroupsResponseGroup{Group: id, GroupType: g.Type, ProtocolType: g.ProtocolType, GroupState: g.state()})
		}
	}
	return resp
}

// describe looks up a group for a describe request that serves only groups of the given type. If it returns an error code, the
// Group is the zero value.
func (b *Broker) describe(key kmsg.Key, groupType, id string) (_ Group, code int16, message *string) {
	if code := b.groupCode(key, id); code != 0 {
		return Group{}, code, nil
	}
	g, isClassic := b.Group(id), groupType == cluster.ClassicGroup
	switch {
	case !isClassic && b.Release == Kafka37:
		return Group{}, kerr.UnsupportedVersion.Code, nil
	case !isClassic && id == "":
		return Group{}, kerr.InvalidGroupID.Code, nil
	case g.Type == "":
		return Group{}, kerr.GroupIDNotFound.Code, new("Group " + id + " not found.")
	case g.Type != groupType:
		return Group{}, kerr.GroupIDNotFound.Code, new("Group " + id + " is not a " + groupType + " group.")
	case !isClassic && b.Topics[g.Topic].IsHidden:
		return Group{}, kerr.TopicAuthorizationFailed.Code, nil
	}
	return g, 0, nil
}

func (b *Broker) describeGroups(req *kmsg.DescribeGroupsRequest) kmsg.Response {
	resp := new(kmsg.DescribeGroupsResponse)
	for _, id := range req.Groups {
		g, code, message := b.describe(kmsg.DescribeGroups, cluster.ClassicGroup, id)
		d := kmsg.DescribeGroupsResponseGroup{
			Group: id, ErrorCode: code, ErrorMessage: message, State: g.state(), ProtocolType: g.ProtocolType, Members: slices.Clone(g.Members),
		}
		if code == kerr.GroupIDNotFound.Code {
			d.State = "Dead"
			if req.Version < 6 {
				d.ErrorCode, d.ErrorMessage = 0, nil
			}
		}
		resp.Groups = append(resp.Groups, d)
	}
	return resp
}

func (b *Broker) consumerGroupDescribe(req *kmsg.ConsumerGroupDescribeRequest) kmsg.Response {
	resp := new(kmsg.ConsumerGroupDescribeResponse)
	for _, id := range req.Groups {
		g, code, message := b.describe(kmsg.ConsumerGroupDescribe, cluster.ConsumerGroup, id)
		d := kmsg.ConsumerGroupDescribeResponseGroup{Group: id, ErrorCode: code, ErrorMessage: message, State: g.state(), Epoch: g.Epoch}
		for _, m := range g.Members {
			d.Members = append(d.Members, kmsg.ConsumerGroupDescribeResponseGroupMember{MemberID: m.MemberID})
		}
		resp.Groups = append(resp.Groups, d)
	}
	return resp
}

func (b *Broker) streamsGroupDescribe(req *kmsg.StreamsGroupDescribeRequest) kmsg.Response {
	resp := new(kmsg.StreamsGroupDescribeResponse)
	for _, id := range req.Groups {
		g, code, message := b.describe(kmsg.StreamsGroupDescribe, cluster.StreamsGroup, id)
		d := kmsg.StreamsGroupDescribeResponseGroup{Group: id, ErrorCode: code, ErrorMessage: message, State: g.state()}
		for _, m := range g.Members {
			d.Members = append(d.Members, kmsg.StreamsGroupDescribeResponseGroupMember{MemberID: m.MemberID})
		}
		resp.Groups = append(resp.Groups, d)
	}
	return resp
}

func (b *Broker) shareGroupDescribe(req *kmsg.ShareGroupDescribeRequest) kmsg.Response {
	resp := new(kmsg.ShareGroupDescribeResponse)
	for _, id := range req.GroupIDs {
		g, code, message := b.describe(kmsg.ShareGroupDescribe, cluster.ShareGroup, id)
		d := kmsg.ShareGroupDescribeResponseGroup{GroupID: id, ErrorCode: code, ErrorMessage: message, GroupState: g.state()}
		for _, m := range g.Members {
			d.Members = append(d.Members, kmsg.ShareGroupDescribeResponseGroupMember{MemberID: m.MemberID})
		}
		resp.Groups = append(resp.Groups, d)
	}
	return resp
}

// consumerGroupHeartbeat lets a member join or leave. It converts an empty classic group, but not one with members.
func (b *Broker) consumerGroupHeartbeat(req *kmsg.ConsumerGroupHeartbeatRequest) kmsg.Response {
	g := b.Group(req.Group)
	mayJoin := g.Type == "" || g.Type == cluster.ConsumerGroup || g.Type == cluster.ClassicGroup && len(g.Members) == 0
	code := cmp.Or(b.groupCode(kmsg.ConsumerGroupHeartbeat, req.Group), codeIf(b.Release == Kafka37, kerr.UnsupportedVersion), codeIf(!mayJoin, kerr.GroupIDNotFound))
	if code != 0 {
		return &kmsg.ConsumerGroupHeartbeatResponse{ErrorCode: code}
	}
	g.Type, g.ProtocolType = cluster.ConsumerGroup, ""
	g.Members = slices.DeleteFunc(g.Members, func(m Member) bool { return m.MemberID == req.MemberID })
	if req.MemberEpoch < 0 {
		g.Epoch++
	} else {
		g.Members = append(g.Members, Member{MemberID: req.MemberID})
	}
	b.Groups[req.Group] = g
	return new(kmsg.ConsumerGroupHeartbeatResponse)
}

// joinGroup handles only a member's first request, which asks for a member id. It converts an empty consumer group to a classic
// group.
func (b *Broker) joinGroup(req *kmsg.JoinGroupRequest) kmsg.Response {
	if code := b.groupCode(kmsg.JoinGroup, req.Group); code != 0 {
		return &kmsg.JoinGroupResponse{ErrorCode: code}
	}
	if g := b.Group(req.Group); g.Type == "" || g.Type == cluster.ConsumerGroup && len(g.Members) == 0 {
		b.Groups[req.Group] = Group{Type: cluster.ClassicGroup}
	}
	return &kmsg.JoinGroupResponse{ErrorCode: kerr.MemberIDRequired.Code, MemberID: "pending"}
}

// leaveGroup only supports leaving with the member id that joinGroup has returned. That id is not a member yet, so the group does
// not change.
func (b *Broker) leaveGroup(req *kmsg.LeaveGroupRequest) kmsg.Response {
	return &kmsg.LeaveGroupResponse{ErrorCode: b.groupCode(kmsg.LeaveGroup, req.Group)}
}

func (b *Broker) deleteGroups(req *kmsg.DeleteGroupsRequest) kmsg.Response {
	resp := new(kmsg.DeleteGroupsResponse)
	for _, id := range req.Groups {
		g := b.Group(id)
		code := cmp.Or(b.groupCode(kmsg.DeleteGroups, id), codeIf(g.Type == "", kerr.GroupIDNotFound), codeIf(len(g.Members) > 0, kerr.NonEmptyGroup))
		if code == 0 {
			delete(b.Groups, id)
			delete(b.Offsets, id)
		}
		resp.Groups = append(resp.Groups, kmsg.DeleteGroupsResponseGroup{Group: id, ErrorCode: code})
	}
	return resp
}
