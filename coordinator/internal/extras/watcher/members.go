package watcher

import (
	"slices"
	"strings"

	kgroup "github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/classic"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// kind is the type of a group. The values are stored, so they never change.
type kind uint8

const (
	noKind kind = iota // the group has only offsets, or none of its other records is known
	classicKind
	consumerKind
	streamsKind
)

const (
	consumerProtocol  = "consumer"
	unknownGeneration = -1
)

// membership is the part of a group's state that changes in a rebalance.
type membership struct {
	kind         kind
	isStale      bool // findReaders must match the offsets to the members again
	hidesMembers bool // a poll has listed the group with members, but could not describe it; not stored
	generation   int32
	protocolType string    // empty if the group has never had members
	members      []*member // sorted by id
	rebalanced   millis    // the time of the latest rebalance; for a group without members, when the last one left
}

type member struct {
	id, clientID, host string
	topics             []string // the topics that the member subscribes to
	pattern            string   // the regular expression that the member subscribes to, or ""
	// mayReadOthers means that the member subscribes by pattern, or that its subscription is unknown.
	mayReadOthers bool
	assigned      []assignment
	committer     history.Committer
}

// assignment is a member's partitions of one topic. It identifies the topic by name, or by id if it lacks the name.
type assignment struct {
	topic      string
	topicID    [16]byte
	partitions []int32
}

func (a *assignment) name(topics *kgroup.Catalog) string {
	if a.topic != "" {
		return a.topic
	}
	t, _ := topics.ByID(a.topicID)
	return t.Name
}

// anyMember is the presumed sender of a commit if the group has members, but the watcher does not know which one is assigned the
// partition.
var anyMember = newMember("?", "", "")

func newMember(id, clientID, host string) *member {
	m := &member{id: id, clientID: clientID, host: host}
	m.committer = history.NewCommitter(&history.Actor{ClientID: clientID}, 0).AsMember(id)
	return m
}

func (m *member) actor(generation int32) history.Actor {
	if m == anyMember {
		return history.Actor{MemberID: history.AnyMember}
	}
	return history.Actor{ClientID: m.clientID, Host: m.host, MemberID: m.id, Generation: max(generation, 0)}
}

func (m *member) lacksSubscription() bool { return m.mayReadOthers && m.pattern == "" }

func (m *member) setReads(reads entity.Member) {
	m.topics, m.pattern, m.assigned = reads.Topics, reads.Pattern, nil
	m.mayReadOthers = reads.MayReadAny || reads.Pattern != ""
	for _, t := range reads.Assigned {
		m.assigned = append(m.assigned, assignment{topic: t.Topic, partitions: t.Partitions})
	}
}

// reads returns the member's subscription and assignment, in the form that setReads takes. The result stays valid after the lock
// is released, because a member's slices are replaced and never changed in place.
func (m *member) reads(topics *kgroup.Catalog) entity.Member {
	reads := entity.Member{Topics: m.topics, Pattern: m.pattern, MayReadAny: m.lacksSubscription()}
	for _, a := range m.assigned {
		if name := a.name(topics); name != "" {
			reads.Assigned = append(reads.Assigned, entity.TopicPartitions{Topic: name, Partitions: a.partitions})
		} else {
			reads.HasUnnamedTopics = true
		}
	}
	return reads
}

func (g *membership) searchMember(id string) (int, bool) {
	return slices.BinarySearchFunc(g.members, id, func(m *member, id string) int { return strings.Compare(m.id, id) })
}

// findReaders links each offset to the member that is assigned its partition. An unassigned partition keeps its previous reader,
// because a member commits a partition's offset just after it has lost the partition.
func (g *group) findReaders(topics *kgroup.Catalog) {
	g.isStale = false
	for _, o := range g.all {
		if o.reader == nil {
			continue
		}
		i, isMember := g.searchMember(o.reader.id)
		o.reader = nil
		if isMember {
			o.reader = g.members[i]
		}
	}
	for _, m := range g.members {
		for i := range m.assigned {
			name := m.assigned[i].name(topics)
			g.isStale = g.isStale || name == "" && topics == nil
			for _, partition := range m.assigned[i].partitions {
				if _, o := g.find(name, partition); o != nil {
					o.reader = m
				}
			}
		}
	}
}

// turnover collects how a group's members change while the watcher applies one update to the group (see step).
type turnover struct {
	isChanged    bool       // begin was called, so the membership may have changed; t.before is valid only then
	before       membership // the membership before the first change, without its list of members
	joined, left []*member
}

// begin saves the group's membership in t.before, unless an earlier call has done so. Call it before each change of the
// membership.
func (t *turnover) begin(g *group) {
	g.isStale = true
	if !t.isChanged {
		t.isChanged, t.before = true, g.membership
		t.before.members = nil
	}
}

// setKind sets the type of a group before a record of that type is applied. If the type changes, setKind removes all members, and
// the new records add them again.
func (t *turnover) setKind(g *group, k kind) {
	t.begin(g)
	g.hidesMembers = false
	if g.kind == k {
		return
	}
	t.setMembers(g, nil)
	g.kind, g.generation, g.protocolType = k, unknownGeneration, map[kind]string{consumerKind: consumerProtocol, streamsKind: "streams"}[k]
}

// setMembers replaces all members.
func (t *turnover) setMembers(g *group, members []*member) {
	slices.SortFunc(members, func(a, b *member) int { return strings.Compare(a.id, b.id) })
	old := membership{members: g.members}
	g.members = slices.CompactFunc(members, func(a, b *member) bool { return a.id == b.id })
	for _, m := range old.members {
		if _, stays := g.searchMember(m.id); !stays {
			t.left = append(t.left, m)
		}
	}
	for _, m := range g.members {
		if _, was := old.searchMember(m.id); !was {
			t.joined = append(t.joined, m)
		}
	}
}

// member returns the member with the given id, and adds it first if the group lacks it.
func (t *turnover) member(g *group, id string) *member {
	i, has := g.searchMember(id)
	if !has {
		g.members = slices.Insert(g.members, i, newMember(id, "", ""))
		t.joined = append(t.joined, g.members[i])
	}
	return g.members[i]
}

func (t *turnover) remove(g *group, id string) {
	if i, has := g.searchMember(id); has {
		t.begin(g)
		t.left = append(t.left, g.members[i])
		g.members = slices.Delete(g.members, i, i+1)
	}
}

// isRebalance reports whether the membership changes in t have begun a new generation. If the watcher polls a classic group
// instead of reading its records, the generation is unknown. In that case, any member that joins or leaves counts as a rebalance.
func (t *turnover) isRebalance(g *group) bool {
	switch {
	case !t.isChanged || g.kind == noKind:
		return false
	case g.generation == unknownGeneration:
		return g.partition == polled && len(t.joined)+len(t.left) > 0
	}
	return g.generation > 0 && (g.generation != t.before.generation || g.kind != t.before.kind)
}

// event returns the event of a rebalance. The broker stores neither its cause nor its duration.
func (t *turnover) event(g *group) history.Event {
	const mostIDs = 200
	r := &history.Rebalance{Generation: g.generation, MemberCount: len(g.members)}
	e, times := history.Event{Kind: history.Rebalanced, Rebalance: r}, map[string]int{}
	for _, m := range slices.Concat(t.joined, t.left) {
		times[m.id]++ // a change of the group's type lists a member as both left and joined
	}
	ids := func(members []*member, cause classic.Cause) (ids []string) {
		members = slices.DeleteFunc(slices.Clone(members), func(m *member) bool { return times[m.id] > 1 })
		if len(members) > 0 {
			r.Cause, e.Presumed = string(cause), members[0].actor(g.generation)
		}
		for _, m := range members[:min(len(members), mostIDs)] {
			ids = append(ids, m.id)
		}
		return ids
	}
	r.Cause = "the same members got a new assignment"
	r.Left, r.Joined = ids(t.left, "a member left or timed out"), ids(t.joined, classic.MemberJoined)
	return e
}
