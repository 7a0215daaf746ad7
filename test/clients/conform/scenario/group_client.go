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

	"github.com/kcoord/kcoord/test/helpers/rawclient"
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
	req.ProtocolType, req.Protocol = new("consumer"), new("range")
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

// keeperTopic is the topic for the offsets of newGroupWithOffset. All runs share it.
const keeperTopic = "conform-keeper"

// newGroupWithOffset returns a group that has a committed offset. The server soon deletes an empty group without
// offsets, even between the two JoinGroup requests of its first member.
func (r *Run) newGroupWithOffset(short string) string {
	g := r.ID(short)
	r.awaitGroupCoordinator(g)
	r.UntilStarted(short+" keeps an offset", func() bool {
		code := r.Conn("admin").commitOffset(8, g, "", -1, keeperTopic, 0, 1).Topics[0].Partitions[0].ErrorCode
		if code == kerr.UnknownTopicOrPartition.Code {
			r.createTopic(7, keeperTopic, 1)
		}
		return code == 0
	})
	return g
}

// classicMember is the client's view of a member of a classic group.
type classicMember struct {
	joinOptions
	c              *Conn
	label          string
	version        int16  // the version of JoinGroup
	metadataSuffix string // appended to the metadata of its protocols
	metadata       []byte // replaces the metadata of its first protocol
	generation     int32
}

// newClassicMember returns a member that has its own connection and has not joined yet. The default timeouts are 30 s.
func (r *Run) newClassicMember(group, label string, j joinOptions) *classicMember {
	j.Group = group
	return &classicMember{joinOptions: j.withDefaults(30 * time.Second), c: r.Conn(label), label: label, version: 9}
}

// restarted returns the member after a restart of its client: it has a new connection and no member id.
func (m *classicMember) restarted(label string) *classicMember {
	n := m.c.r.newClassicMember(m.Group, label, m.joinOptions)
	n.Member, n.version, n.metadataSuffix, n.metadata = "", m.version, m.metadataSuffix, m.metadata
	return n
}

func (m *classicMember) joinRequest() *kmsg.JoinGroupRequest {
	req := m.request(m.metadataSuffix)
	if m.metadata != nil {
		req.Protocols[0].Metadata = m.metadata
	}
	return req
}

func (m *classicMember) join() *Future { return m.c.Send(m.version, m.joinRequest()) }

// joinWithID sends JoinGroup. It first gets a member id if the version requires that.
func (m *classicMember) joinWithID() *Future {
	if m.version >= 4 && m.Instance == "" && m.Member == "" {
		if resp := m.awaitJoin(m.join()); resp.ErrorCode != kerr.MemberIDRequired.Code {
			m.c.r.Fail("%s did not get an id: %s", m.label, showCode(resp.ErrorCode))
		}
	}
	return m.join()
}

// awaitJoin waits for a JoinGroup response, and stores the member id and the generation.
func (m *classicMember) awaitJoin(f *Future) *kmsg.JoinGroupResponse {
	return WaitAnd(f, func(resp *kmsg.JoinGroupResponse) {
		if resp.ErrorCode == 0 || resp.ErrorCode == kerr.MemberIDRequired.Code {
			m.c.r.Label(m.label, resp.MemberID)
			m.Member, m.generation = resp.MemberID, resp.Generation
		}
	})
}

// syncRequest returns a request that assigns the text "for LABEL" to some members.
func (m *classicMember) syncRequest(to ...*classicMember) *kmsg.SyncGroupRequest {
	req := kmsg.NewPtrSyncGroupRequest()
	req.Group, req.MemberID, req.Generation = m.Group, m.Member, m.generation
	req.InstanceID = nullIfEmpty(m.Instance)
	req.ProtocolType, req.Protocol = &m.Type, &m.Protocols[0]
	for _, t := range to {
		addAssignment(req, t.Member, "for "+t.label)
	}
	return req
}

func (m *classicMember) sync(to ...*classicMember) *Future { return m.c.Send(5, m.syncRequest(to...)) }

func (m *classicMember) heartbeat() int16 {
	return m.c.heartbeat(4, m.Group, m.Member, m.Instance, m.generation)
}

func (m *classicMember) commit(offset int64) {
	who := committer{group: m.Group, member: m.Member, instance: m.Instance, generation: m.generation}
	m.c.commitAs(8, who, topicRef{name: keeperTopic}.offsets(partitionOffset{0, offset, -1, ""}))
}

func (m *classicMember) leaver() leaver { return leaver{m.Member, m.Instance, ""} }

// rejoinAll makes all members join again. The first one starts the rebalance.
func (r *Run) rejoinAll(members ...*classicMember) {
	futures := []*Future{members[0].join()}
	if len(members) > 1 {
		r.awaitRebalance(members[0].Group)
	}
	for _, m := range members[1:] {
		futures = append(futures, m.join())
	}
	for i, f := range futures {
		members[i].awaitJoin(f)
	}
}

// completeJoin completes the join phase that x started with the request f. The other members join again.
func completeJoin(x *classicMember, f *Future, others ...*classicMember) {
	var futures []*Future
	for _, m := range others {
		futures = append(futures, m.join())
	}
	x.awaitJoin(f) // first, so that its id has a label before the leader's response shows it
	for i, f := range futures {
		others[i].awaitJoin(f)
	}
}

// syncAll makes all members sync. The first one must be the leader.
func syncAll(members ...*classicMember) {
	awaitSync(members[0].sync(members...))
	for _, m := range members[1:] {
		awaitSync(m.sync())
	}
}

// newClassicMembers returns members named m1, m2, … that have not joined yet.
func (r *Run) newClassicMembers(group string, options ...joinOptions) []*classicMember {
	var members []*classicMember
	for i, j := range options {
		members = append(members, r.newClassicMember(group, fmt.Sprintf("m%d", i+1), j))
	}
	return members
}

// stabilize makes the members a stable group that the first one leads. Its generation is 1 for a single member, and
// otherwise 2.
func (r *Run) stabilize(members ...*classicMember) {
	var labels []string
	r.Quiet(func() {
		lead := members[0]
		lead.awaitJoin(lead.joinWithID())
		var futures []*Future
		for _, m := range members[1:] {
			futures = append(futures, m.joinWithID())
		}
		if len(members) > 1 {
			r.awaitGroupState(lead.Group, "PreparingRebalance", len(members))
			lead.awaitJoin(lead.join())
		}
		for i, f := range futures {
			members[i+1].awaitJoin(f)
		}
		syncAll(members...)
		r.awaitGroupState(lead.Group, "Stable", len(members))
		for _, m := range members {
			labels = append(labels, m.label)
		}
	})
	r.Note("%s is stable in generation %d: %s", r.showText(members[0].Group), members[0].generation, strings.Join(labels, " "))
}

// stableMembers returns the members of a new stable group.
func (r *Run) stableMembers(group string, options ...joinOptions) []*classicMember {
	members := r.newClassicMembers(group, options...)
	r.stabilize(members...)
	return members
}

// noteDuration notes whether the time since start is at least lo and less than hi.
func (r *Run) noteDuration(what string, start time.Time, lo, hi time.Duration) {
	switch took := time.Since(start); {
	case took < lo:
		r.Note("%s took less than %s", what, lo)
	case took < hi:
		r.Note("%s took %s to %s", what, lo, hi)
	default:
		r.Note("%s took more than %s", what, hi)
	}
}

// reconnectMembers opens new connections after a restart.
func reconnectMembers(members ...*classicMember) {
	for _, m := range members {
		m.c = m.c.reopen()
	}
}
