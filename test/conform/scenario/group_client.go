package scenario

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/rawclient"
)

// joinOptions are the fields of a JoinGroup request.
type joinOptions struct {
	Group, Member, Instance string
	Session, Rebalance      time.Duration
	Type                    string   // default: consumer
	Protocols               []string // default: range; the metadata of a protocol is its name
}

func (j joinOptions) withDefaults(timeout time.Duration) joinOptions {
	j.Session, j.Rebalance, j.Type = cmp.Or(j.Session, timeout), cmp.Or(j.Rebalance, timeout), cmp.Or(j.Type, "consumer")
	if j.Protocols == nil {
		j.Protocols = []string{"range"}
	}
	return j
}

func (j joinOptions) request(metadataSuffix string) *kmsg.JoinGroupRequest {
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group, req.MemberID, req.InstanceID, req.ProtocolType = j.Group, j.Member, nullIfEmpty(j.Instance), j.Type
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = int32(j.Session.Milliseconds()), int32(j.Rebalance.Milliseconds())
	for _, p := range j.Protocols {
		req.Protocols = append(req.Protocols, kmsg.JoinGroupRequestProtocol{Name: p, Metadata: []byte(p + metadataSuffix)})
	}
	return req
}

// join sends JoinGroup. The default timeouts are 10 s.
func (c *Conn) join(version int16, j joinOptions) *Future {
	return c.Send(version, j.withDefaults(10*time.Second).request(""))
}

// awaitJoinAs waits for a JoinGroup response, and labels its member id.
func awaitJoinAs(f *Future, label string) *kmsg.JoinGroupResponse {
	return WaitAnd(f, func(resp *kmsg.JoinGroupResponse) {
		if resp.MemberID != "" {
			f.c.r.Label(label, resp.MemberID)
		}
	})
}

// sync sends SyncGroup. The leader passes the assignments by member id.
func (c *Conn) sync(version int16, group, member string, generation int32, assign map[string]string) *Future {
	req := kmsg.NewPtrSyncGroupRequest()
	req.Group, req.MemberID, req.Generation = group, member, generation
	req.ProtocolType, req.Protocol = kmsg.StringPtr("consumer"), kmsg.StringPtr("range")
	for m, a := range assign {
		addAssignment(req, m, a)
	}
	return c.Send(version, req)
}

func addAssignment(req *kmsg.SyncGroupRequest, member, assignment string) {
	a := kmsg.NewSyncGroupRequestGroupAssignment()
	a.MemberID, a.MemberAssignment = member, []byte(assignment)
	req.GroupAssignment = append(req.GroupAssignment, a)
}

func awaitSync(f *Future) *kmsg.SyncGroupResponse { return Wait[*kmsg.SyncGroupResponse](f) }

// heartbeat sends Heartbeat and returns the error code.
func (c *Conn) heartbeat(version int16, group, member, instance string, generation int32) int16 {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Group, req.MemberID, req.InstanceID, req.Generation = group, member, nullIfEmpty(instance), generation
	return Do[*kmsg.HeartbeatResponse](c, version, req).ErrorCode
}

// joinAlone makes a stable group with one member.
func (c *Conn) joinAlone(group, label string) (member string, generation int32) {
	// The server may delete the empty group between the two requests. Then the member starts over.
	c.r.Until("one member has joined "+c.r.showText(group), func() bool {
		first := Wait[*kmsg.JoinGroupResponse](c.join(9, joinOptions{Group: group}))
		second := Wait[*kmsg.JoinGroupResponse](c.join(9, joinOptions{Group: group, Member: first.MemberID}))
		member, generation = first.MemberID, second.Generation
		return second.ErrorCode == 0
	})
	c.r.Label(label, member)
	awaitSync(c.sync(5, group, member, generation, map[string]string{member: "all"}))
	return member, generation
}

// joinAloneV3 is like joinAlone, but needs only one JoinGroup, so the transcript can show it.
func (c *Conn) joinAloneV3(group, label string) (member string, generation int32) {
	joined := awaitJoinAs(c.join(3, joinOptions{Group: group}), label)
	awaitSync(c.sync(2, group, joined.MemberID, joined.Generation, map[string]string{joined.MemberID: "all"}))
	return joined.MemberID, joined.Generation
}

// joinSubscribed is like joinAloneV3, with the metadata of a real consumer.
func (c *Conn) joinSubscribed(group, label string, topics ...topicRef) (member string, generation int32) {
	c.r.Quiet(func() {
		joined := awaitJoinAs(c.joinQuietly(group, "", subscription(topics...)), label)
		member, generation = joined.MemberID, joined.Generation
		awaitSync(c.sync(2, group, member, generation, map[string]string{member: "all"}))
	})
	c.r.Note("%s is subscribed, generation %d", label, generation)
	return member, generation
}

// subscription returns the metadata of a real consumer.
func subscription(topics ...topicRef) []byte {
	md := kmsg.NewConsumerMemberMetadata()
	md.Version = 1
	for _, t := range topics {
		md.Topics = append(md.Topics, t.name)
	}
	return md.AppendTo(nil)
}

// joinQuietly sends JoinGroup with binary metadata. The transcript leaves it out, because it contains the lengths of
// unique names.
func (c *Conn) joinQuietly(group, member string, metadata []byte) (f *Future) {
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group, req.MemberID, req.ProtocolType = group, member, "consumer"
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = 20000, 20000
	p := kmsg.NewJoinGroupRequestProtocol()
	p.Name, p.Metadata = "range", metadata
	req.Protocols = append(req.Protocols, p)
	c.r.Quiet(func() { f = c.Send(3, req) })
	return f
}

// noteJoined waits for the response to joinQuietly.
func noteJoined(f *Future, label string) (resp *kmsg.JoinGroupResponse) {
	r := f.c.r
	r.Quiet(func() { resp = awaitJoinAs(f, label) })
	r.Note("%s has joined: %s, generation %d", label, showCode(resp.ErrorCode), resp.Generation)
	return resp
}

// leaver is a member in a LeaveGroup request.
type leaver struct{ member, instance, reason string }

func (c *Conn) leaveGroup(version int16, group string, who ...leaver) *kmsg.LeaveGroupResponse {
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group = group
	for _, w := range who {
		if version < 3 {
			req.MemberID = w.member
			continue
		}
		l := kmsg.NewLeaveGroupRequestMember()
		l.MemberID, l.InstanceID, l.Reason = w.member, nullIfEmpty(w.instance), nullIfEmpty(w.reason)
		req.Members = append(req.Members, l)
	}
	return Do[*kmsg.LeaveGroupResponse](c, version, req)
}

// leave removes dynamic members from a group.
func (c *Conn) leave(group string, members ...string) *kmsg.LeaveGroupResponse {
	var leavers []leaver
	for _, id := range members {
		leavers = append(leavers, leaver{member: id})
	}
	return c.leaveGroup(5, group, leavers...)
}

func (c *Conn) describeGroups(version int16, groups ...string) *kmsg.DescribeGroupsResponse {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = groups
	return Do[*kmsg.DescribeGroupsResponse](c, version, req)
}

func (c *Conn) deleteGroups(version int16, groups ...string) *kmsg.DeleteGroupsResponse {
	req := kmsg.NewPtrDeleteGroupsRequest()
	req.Groups = groups
	return Do[*kmsg.DeleteGroupsResponse](c, version, req)
}

// noteGroups notes the groups of this run that ListGroups returns.
func (c *Conn) noteGroups(version int16, states, types []string) {
	r := c.r
	var out []string
	var resp *kmsg.ListGroupsResponse
	r.Quiet(func() {
		req := kmsg.NewPtrListGroupsRequest()
		req.StatesFilter, req.TypesFilter = states, types
		resp = Do[*kmsg.ListGroupsResponse](c, version, req)
		for _, g := range resp.Groups {
			if strings.HasPrefix(g.Group, r.prefix) {
				out = append(out, fmt.Sprintf("(%s type=%q state=%q grouptype=%q)", r.showText(g.Group), g.ProtocolType,
					g.GroupState, g.GroupType))
			}
		}
	})
	slices.Sort(out)
	r.Note("ListGroups v%d states=%q types=%q: %s %s", version, states, types, showCode(resp.ErrorCode), strings.Join(out, " "))
}

// awaitGroupState waits until a group has a state and a number of members.
func (r *Run) awaitGroupState(group, state string, members int) {
	c := r.Conn("admin")
	what := fmt.Sprintf("%s is %s with %d members", r.showText(group), state, members)
	r.Until(what, func() bool {
		resp := c.describeGroups(5, group)
		return resp.Groups[0].State == state && len(resp.Groups[0].Members) == members
	})
}

// awaitRebalance waits until the server has processed a JoinGroup that is in flight. It writes nothing to the transcript.
func (r *Run) awaitRebalance(group string) {
	r.Quiet(func() {
		r.Until("a rebalance begins", func() bool {
			return r.Conn("admin").describeGroups(5, group).Groups[0].State == "PreparingRebalance"
		})
	})
}

func (r *Run) awaitGroupDeleted(group string) {
	r.Until(r.showText(group)+" is gone", func() bool {
		return r.Conn("admin").describeGroups(6, group).Groups[0].ErrorCode == kerr.GroupIDNotFound.Code
	})
}

// noteGroupAPIs sends ApiVersions, and notes the versions of the classic group requests.
func (c *Conn) noteGroupAPIs(version int16, software, softwareVersion string) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = software, softwareVersion
	frame := c.Send(version, req).awaitFrame()
	if frame == nil {
		return
	}
	responseVersion := version
	if int16(binary.BigEndian.Uint16(frame[4:])) == kerr.UnsupportedVersion.Code {
		responseVersion = 0
	}
	resp := kmsg.NewPtrApiVersionsResponse()
	c.r.check(rawclient.Parse(frame, responseVersion, resp))
	var apis []string
	for _, k := range resp.ApiKeys {
		switch key := kmsg.Key(k.ApiKey); key {
		case kmsg.FindCoordinator, kmsg.JoinGroup, kmsg.Heartbeat, kmsg.LeaveGroup, kmsg.SyncGroup, kmsg.DescribeGroups, kmsg.ListGroups:
			apis = append(apis, fmt.Sprintf("%s %d-%d", key.Name(), k.MinVersion, k.MaxVersion))
		case kmsg.ApiVersions: // its newest version does not matter to groups
			apis = append(apis, fmt.Sprintf("ApiVersions %d-…", k.MinVersion))
		}
	}
	slices.Sort(apis)
	c.r.Note("ApiVersions v%d answered in v%d: %s; %s", version, responseVersion, showCode(resp.ErrorCode), strings.Join(apis, ", "))
}
