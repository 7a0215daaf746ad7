package consumer

import (
	"bytes"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/groupmeta"
)

// Upgrade writes and returns a group with the members of a classic group. If it fails, it has written nothing. The members keep
// their generation until they join again. After a restore, it can be higher than the group's epoch.
func Upgrade(s *Step, id, protocolType string, r kind.Roster) (*Group, *Failure) {
	const cannot = "Cannot upgrade classic group %s to consumer group because %s."
	cat := s.Catalog()
	switch {
	case s.Config.Migration != MigrateBidirectional && s.Config.Migration != MigrateUpgrade:
		return nil, fail(groupIDNotFound, cannot, id, "online upgrade is disabled")
	case protocolType != kind.ConsumerProtocol:
		return nil, fail(groupIDNotFound, cannot, id, "the group does not use the consumer embedded protocol")
	case len(r.Members) > s.Config.MaxSize:
		return nil, fail(groupIDNotFound, cannot, id, "the group size exceeds the consumer group maximum size")
	case cat == nil:
		return nil, topicsUnknown()
	case !shareProtocol(r.Members): // the classic group is about to refuse one of the members
		return nil, fail(coordinatorLoadInProgress, cannot, id, "its members have not agreed on an assignor yet")
	}
	mayAssignData := !r.Settled && (len(r.Written) == 0 || slices.ContainsFunc(r.Written, hasAssignedData))
	members, claimed := make([]*member, len(r.Members)), make([]holdings, len(r.Members))
	growth := kind.Refusal{Group: id}
	for i := range r.Members {
		var problem string
		if members[i], claimed[i], problem = upgraded(cat, &r, &r.Members[i], mayAssignData); problem != "" {
			return nil, fail(groupIDNotFound, cannot, id, problem)
		}
		// Check the memory limit, because topics and partitions take far more memory decoded than in the classic group's bytes.
		growth.Bytes += namesBytes(members[i].info.SubscribedTopicNames) + partitionBytes*max(len(members[i].assigned), len(claimed[i]))
		if failure := s.checkGrowth(growth, len(members)); failure != nil {
			return nil, failure
		}
	}
	g := newGroup(s, id)
	for _, mb := range members {
		g.putInfo(mb, &mb.info)
	}
	g.turnover = r.Turnover                      // putInfo has counted the members as newly joined, but they are not
	epoch := s.unusedEpoch(max(r.Generation, 1)) // a member that got the epoch 0 would join again and again
	g.putEpoch(epoch, g.topicsHash(cat))
	for _, mb := range members {
		g.putTarget(mb, mb.assigned.assignment())
	}
	g.putTargetEpoch(epoch, 0)
	isComplete := r.Settled && g.coversTopics(cat) // the classic leader may not know the latest topics
	for i, mb := range members {
		// During a cooperative rebalance, a member still owns partitions that are in nobody's assignment.
		_, unassigned := claimed[i].split(g.owners.has)
		next := mb.current
		next.assigned = slices.Concat(mb.assigned, unassigned).sorted()
		g.putCurrent(mb, next)
		g.renewSession(mb)
		isComplete = isComplete && len(unassigned) == 0
	}
	g.isIncomplete = !isComplete
	return g, nil
}

func hasAssignedData(m state.Member) bool {
	var assignment kmsg.ConsumerMemberAssignment
	return assignment.ReadFrom(m.Assignment) == nil && len(assignment.UserData) > 0
}

// shareProtocol reports whether all members support one protocol.
func shareProtocol(members []kind.Member) bool {
	support := map[string]int{}
	for _, m := range members {
		for _, p := range m.Protocols {
			support[p.Name]++
			if support[p.Name] == len(members) {
				return true
			}
		}
	}
	return len(members) == 0
}

// upgraded converts a classic member into a member of a consumer group. It also returns the partitions that the member owned when
// it last joined. The argument mayAssignData is true if the running rebalance may put user data into the assignments.
func upgraded(cat *Catalog, r *kind.Roster, m *kind.Member, mayAssignData bool) (mb *member, claimed holdings, problem string) {
	const malformed = "the embedded consumer protocol is malformed"
	var assignment kmsg.ConsumerMemberAssignment
	if len(m.Assignment) > 0 && (assignment.ReadFrom(m.Assignment) != nil || assignment.Version < 0) {
		return nil, nil, malformed
	}
	classic := &groupmeta.ClassicMemberMetadata{SessionTimeoutMs: int32(m.SessionTimeout.Milliseconds())}
	var used kind.Protocol
	for i, p := range m.Protocols {
		if i == 0 || r.Protocol != nil && p.Name == *r.Protocol {
			used = p
		}
		classic.SupportedProtocols = append(classic.SupportedProtocols, groupmeta.ClassicProtocol{Name: p.Name, Metadata: p.Metadata})
	}
	sub, ok := decodeSubscription(used.Metadata)
	if !ok {
		return nil, nil, malformed
	}
	if mayAssignData && len(m.Assignment) == 0 { // without an assignment, only the subscription shows whether the assignor needs user data (KAFKA-21828)
		assignment.UserData = sub.UserData
	}
	if needsUserData(used.Name, sub.UserData, assignment.UserData) {
		return nil, nil, "an unsupported custom assignor is in use. " +
			"Please refer to the documentation or switch to a default assignor before re-attempting the upgrade"
	}
	mb = newMember(m.ID)
	mb.info = classicInfo(mb.info, sub, kind.Client{ID: m.ClientID, Host: m.ClientHost}, m.InstanceID, int32(m.RebalanceTimeout.Milliseconds()))
	mb.info.ClassicMemberMetadata = classic
	if hasLongString(&mb.info) {
		return nil, nil, malformed
	}
	add := func(hs holdings, topic string, numbers []int32) holdings {
		t, _ := cat.ByName(topic)
		for _, number := range numbers {
			if t.Partitions > 0 {
				hs = append(hs, holding{partition{t.ID, number}, r.Generation})
			}
		}
		return hs
	}
	for _, t := range assignment.Topics {
		mb.assigned = add(mb.assigned, t.Topic, t.Partitions)
	}
	for _, t := range sub.OwnedPartitions {
		claimed = add(claimed, t.Topic, t.Partitions)
	}
	mb.epoch, mb.previous, mb.assigned = r.Generation, r.Generation, mb.assigned.sorted()
	return mb, claimed, ""
}

// needsUserData reports whether a member may depend on the user data in its assignment. A consumer group cannot provide such
// data. A librdkafka leader copies the user data of each subscription into the member's assignment, whatever the assignor is. So
// for the assignors range and roundrobin, needsUserData ignores user data that equals the subscription's.
func needsUserData(assignor string, subscribed, assigned []byte) bool {
	switch assignor {
	case "cooperative-sticky", "sticky":
		return false // their user data only lists the member's earlier partitions, and changes with each join
	case "range", "roundrobin":
		return len(assigned) > 0 && !bytes.Equal(assigned, subscribed)
	}
	return len(assigned) > 0
}

// mayDowngrade reports whether the consumer group may be converted to a classic group. It returns false while the cluster's
// topics are unknown (cat is nil), and a later heartbeat then checks again.
func (g *Group) mayDowngrade(cat *Catalog) bool {
	g.isDowngradePending = cat == nil
	policy := g.s.Config.Migration
	if g.Empty() || g.s.IsDraining || g.classics < len(g.members) || policy != MigrateBidirectional && policy != MigrateDowngrade {
		return false
	}
	hasCommonProtocol := false
	for _, n := range g.protocols {
		hasCommonProtocol = hasCommonProtocol || n == g.classics
	}
	return cat != nil && hasCommonProtocol && len(g.members) <= g.s.MaxClassicSize && g.fitsClassicRecord()
}

// fitsClassicRecord reports whether the members fit in the one record of a classic group. Otherwise that group could
// never finish a rebalance.
func (g *Group) fitsClassicRecord() bool {
	size := 4 * g.owners.total
	for _, mb := range g.members {
		size += len(mb.id) + len(mb.info.ClientID) + len(mb.info.ClientHost) + len(protocolsOf(&mb.info)[0].Metadata)
	}
	return size <= g.s.MaxBatchBytes
}

// downgrade passes the members on to a classic group. Each one keeps the partitions that it may own now, even if the
// target differs. The classic group's generation is the group epoch before the request, as in Kafka.
func (g *Group) downgrade(cat *Catalog, generation int32) {
	r := &kind.Roster{Generation: generation, Turnover: g.turnover}
	for _, mb := range g.sorted() {
		in := &mb.info
		m := kind.Member{Member: state.Member{
			ID: mb.id, InstanceID: in.InstanceID.Ptr(), ClientID: in.ClientID, ClientHost: in.ClientHost,
			RebalanceTimeout: millis(in.RebalanceTimeoutMs), SessionTimeout: millis(in.ClassicMemberMetadata.SessionTimeoutMs),
			Assignment: mb.classicAssignment(cat, mb.held()),
		}}
		for _, p := range protocolsOf(in) {
			m.Protocols = append(m.Protocols, kind.Protocol{Name: p.Name, Metadata: p.Metadata})
		}
		r.Members = append(r.Members, m)
	}
	g.s.Downgrade = r
}
