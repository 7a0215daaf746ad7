package scenario

import (
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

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
