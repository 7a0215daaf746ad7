//go:build kafka && full

package difftest

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// history recognizes the situations in which kcoord's consumer groups differ on purpose. docs/reference/differences.md
// and the comment of package consumer list them.
type history struct {
	// These describe Kafka's groups before the current op.
	classic  []kmsg.DescribeGroupsResponseGroup
	consumer []kmsg.ConsumerGroupDescribeResponseGroup

	hasDiverged bool // the groups may differ in ways that show only later
	// hasEarlyRegex contains the groups in which kcoord has resolved matchesNothing before Kafka. That raises no epoch,
	// so it shows only at the next change of a regular expression.
	hasEarlyRegex map[string]bool
	// hasOldDeadline means that a classic member has changed its protocol, and Kafka may still wait for its join or sync.
	hasOldDeadline bool
}

// mayDiffer must be called after each op or burst. It reports whether a difference is intended.
func (s *sequence) mayDiffer(ops []op) (bool, error) {
	classic, err := s.targets[0].describeGroups(s.prefix)
	if err != nil {
		return false, err
	}
	both, err := s.describeConsumerGroups()
	if err != nil {
		return false, err
	}
	has := func(kind string) bool { return slices.ContainsFunc(ops, func(o op) bool { return o.kind == kind }) }
	m, differs := &s.history, len(ops) > 1 && s.consumers.migrates // a group can migrate within a burst
	for _, g := range m.classic {
		differs = differs || (has("consumerJoin") || has("consumerHeartbeat")) && (isUnsettled(g) || s.completedUpgrade(g, both))
	}
	for i, g := range m.consumer {
		kafka, kcoord := both[0].Groups[i], both[1].Groups[i]
		differs = differs || assignedAlike(g, kafka) || keptOldTargets(kafka)
		if has("consumerJoin") || has("consumerHeartbeat") {
			differs = m.resolvedEarlier(g, kafka, kcoord) || differs
		}
		m.hasOldDeadline = m.hasOldDeadline || leftClassicProtocol(g, kafka) || has("join") && has("consumerJoin")
		isClassicNow := slices.ContainsFunc(classic.Groups, func(c kmsg.DescribeGroupsResponseGroup) bool { return c.Group == g.Group && len(c.Members) > 0 })
		hasOnlyClassics := len(g.Members) > 0
		for _, member := range g.Members {
			hasOnlyClassics = hasOnlyClassics && member.MemberType == 0
			differs = differs || (has("join") || has("joinFresh")) && hasRegex(member)
			isMoving := describe(s.targets[0], &member.Assignment, "") != describe(s.targets[0], &member.TargetAssignment, "")
			m.hasDiverged = m.hasDiverged || isClassicNow && isMoving
		}
		isStableClassic := func(c kmsg.DescribeGroupsResponseGroup) bool { return c.Group == g.Group && c.State == "Stable" }
		if len(g.Members) > 0 && slices.ContainsFunc(classic.Groups, isStableClassic) { // only Kafka downgrades without a rebalance
			m.hasDiverged = true
		}
		differs = differs || hasOnlyClassics && has("heartbeat")
		// Kafka drops an empty consumer group from its memory even if it refuses the join and writes nothing.
		m.hasDiverged = m.hasDiverged || g.State == "Empty" && has("join") && !isClassicNow
	}
	m.classic, m.consumer = classic.Groups, both[0].Groups
	m.hasDiverged = m.hasDiverged || m.hasOldDeadline && has("wait")
	return differs || m.hasDiverged, nil
}

// leftClassicProtocol reports whether a classic member of a consumer group has joined again with ConsumerGroupHeartbeat.
func leftClassicProtocol(before, after kmsg.ConsumerGroupDescribeResponseGroup) bool {
	wasClassic := map[string]bool{}
	for _, m := range before.Members {
		wasClassic[m.MemberID] = m.MemberType == 0
	}
	return slices.ContainsFunc(after.Members, func(m kmsg.ConsumerGroupDescribeResponseGroupMember) bool {
		return wasClassic[m.MemberID] && m.MemberType != 0
	})
}

// repeatedStaticJoin reports whether only Kafka has refused the join of op n because the member itself has the instance id.
func (s *sequence) repeatedStaticJoin(n int) bool {
	kafka, is := s.got[0][n].resp.(*kmsg.ConsumerGroupHeartbeatResponse)
	if !is || kafka.ErrorCode != kerr.UnreleasedInstanceID.Code || kafka.ErrorMessage == nil {
		return false
	}
	return strings.HasSuffix(*kafka.ErrorMessage, " owned by "+s.got[0][n].req.(*kmsg.ConsumerGroupHeartbeatRequest).MemberID+" member.")
}

// syncedAcrossMigration reports whether op n is a SyncGroup of a migrating group whose assignor only Kafka has refused.
func (s *sequence) syncedAcrossMigration(n int) bool {
	hasCode := func(target int, want *kerr.Error) bool {
		resp, is := s.got[target][n].resp.(*kmsg.SyncGroupResponse)
		return is && resp.ErrorCode == want.Code
	}
	return s.consumers.migrates && hasCode(0, kerr.InconsistentGroupProtocol) && hasCode(1, kerr.RebalanceInProgress)
}

// isStaticMember reports whether a value describes a static classic member. Kafka shows the client id from before its restarts.
func isStaticMember(v any) bool {
	switch m := v.(type) {
	case kmsg.DescribeGroupsResponseGroupMember: // versions before 4 lack the instance id
		return m.InstanceID != nil || !strings.HasPrefix(m.MemberID, m.ClientID+"-")
	case kmsg.ConsumerGroupDescribeResponseGroupMember:
		return m.InstanceID != nil && m.MemberType != 1
	}
	return false
}

// restartedWithOtherTopics reports whether op n has replaced a static member that had other topics.
func (s *sequence) restartedWithOtherTopics(n int) bool {
	req, resp := s.acceptedJoin(n)
	if req == nil || req.MemberID != "" || req.InstanceID == nil || req.ProtocolType != "consumer" {
		return false
	}
	var oldID string
	differs := false
	for i := range n {
		earlier, joined := s.acceptedJoin(i)
		if earlier == nil || earlier.Group != req.Group {
			continue
		}
		if joined.MemberID == oldID || earlier.InstanceID != nil && *earlier.InstanceID == *req.InstanceID {
			oldID = joined.MemberID
			differs = !slices.Equal(topicsIn(earlier, *resp.Protocol), topicsIn(req, *resp.Protocol))
		}
	}
	return differs
}

// acceptedJoin returns op n if it is a JoinGroup that Kafka has accepted. Otherwise it returns nil.
func (s *sequence) acceptedJoin(n int) (*kmsg.JoinGroupRequest, *kmsg.JoinGroupResponse) {
	resp, is := s.got[0][n].resp.(*kmsg.JoinGroupResponse)
	if !is || resp.ErrorCode != 0 || resp.Protocol == nil {
		return nil, nil
	}
	return s.got[0][n].req.(*kmsg.JoinGroupRequest), resp
}

func topicsIn(r *kmsg.JoinGroupRequest, protocol string) []string {
	for _, p := range r.Protocols {
		var m kmsg.ConsumerMemberMetadata
		if p.Name == protocol && m.ReadFrom(p.Metadata) == nil {
			return slices.Compact(slices.Sorted(slices.Values(m.Topics)))
		}
	}
	return nil
}

// completedUpgrade reports whether kcoord alone has raised the epoch in the upgrade of a classic group, because the
// group's assignment did not fit the topics.
func (s *sequence) completedUpgrade(before kmsg.DescribeGroupsResponseGroup, after [2]*kmsg.ConsumerGroupDescribeResponse) bool {
	i := slices.IndexFunc(after[0].Groups, func(g kmsg.ConsumerGroupDescribeResponseGroup) bool { return g.Group == before.Group })
	if i < 0 || len(before.Members) == 0 || after[0].Groups[i].ErrorCode != 0 || after[1].Groups[i].Epoch != after[0].Groups[i].Epoch+1 {
		return false
	}
	resp, err := s.targets[0].ask(&kmsg.MetadataRequest{Version: 12})
	if err != nil {
		return false
	}
	partitions, subscribed, assigned := map[string]int{}, map[string]bool{}, 0
	for _, t := range resp.(*kmsg.MetadataResponse).Topics {
		partitions[*t.Topic] = len(t.Partitions)
	}
	for _, m := range before.Members {
		var md kmsg.ConsumerMemberMetadata
		var a kmsg.ConsumerMemberAssignment
		_, _ = md.ReadFrom(m.ProtocolMetadata), a.ReadFrom(m.MemberAssignment) // Kafka has upgraded the group
		for _, topic := range md.Topics {
			subscribed[topic] = true
		}
		for _, t := range a.Topics {
			if partitions[t.Topic] > 0 && !slices.Contains(md.Topics, t.Topic) {
				return true
			}
			assigned += min(len(t.Partitions), partitions[t.Topic])
		}
	}
	for topic := range subscribed {
		assigned -= partitions[topic]
	}
	return assigned != 0
}

// resolvedEarlier reports whether the group epochs differ because a heartbeat has dropped a regular expression. If no
// resolved expression is left, kcoord resolves the others at once. Kafka still counts the dropped one for its pause of
// 10 s, and resolves the others at the next heartbeat. See maybeUpdateRegularExpressions in its GroupMetadataManager.
// A description does not show which expressions are resolved, so any dropped one counts.
func (m *history) resolvedEarlier(before, kafka, kcoord kmsg.ConsumerGroupDescribeResponseGroup) bool {
	old, current := regexesOf(before), regexesOf(kafka)
	if slices.Equal(old, current) {
		return false
	}
	if m.hasEarlyRegex == nil {
		m.hasEarlyRegex = map[string]bool{}
	}
	hasDropped := slices.ContainsFunc(old, func(regex string) bool { return !slices.Contains(current, regex) })
	lead := kcoord.Epoch - kafka.Epoch
	differs := hasDropped && lead == 1 || m.hasEarlyRegex[before.Group] && (lead == 1 || lead == -1)
	m.hasEarlyRegex[before.Group] = hasDropped && slices.Contains(current, matchesNothing)
	return differs && len(current) > 0
}

// regexesOf returns the regular expression of each member that has one, sorted.
func regexesOf(g kmsg.ConsumerGroupDescribeResponseGroup) (all []string) {
	for _, m := range g.Members {
		if hasRegex(m) {
			all = append(all, *m.SubscribedTopicRegex)
		}
	}
	slices.Sort(all)
	return all
}

// assignedAlike reports whether Kafka may have assigned as if all members had the same subscription. That happens if a
// heartbeat changes the subscriptions without raising the group epoch, and computes an assignment that was already due.
// Only the assignment's epoch shows this, because a resolved expression may have raised the group epoch since.
func assignedAlike(before, after kmsg.ConsumerGroupDescribeResponseGroup) bool {
	subscriptions := func(g kmsg.ConsumerGroupDescribeResponseGroup) (all []string) {
		for _, m := range g.Members {
			all = append(all, m.MemberID+" "+*cmp.Or(m.SubscribedTopicRegex, new("")))
		}
		return slices.Sorted(slices.Values(all))
	}
	return before.State == "Assigning" && before.Epoch == after.AssignmentEpoch && !slices.Equal(subscriptions(before), subscriptions(after))
}

// keptOldTargets reports whether Kafka has kept a member's old topics after a change to an expression without topics.
func keptOldTargets(g kmsg.ConsumerGroupDescribeResponseGroup) bool {
	return slices.ContainsFunc(g.Members, func(m kmsg.ConsumerGroupDescribeResponseGroupMember) bool {
		isOld := func(t kmsg.AssignmentTopicPartition) bool { return !slices.Contains(m.SubscribedTopics, t.Topic) }
		return hasRegex(m) && *m.SubscribedTopicRegex == matchesNothing && slices.ContainsFunc(m.TargetAssignment.TopicPartitions, isOld)
	})
}

func hasRegex(m kmsg.ConsumerGroupDescribeResponseGroupMember) bool {
	return m.SubscribedTopicRegex != nil && *m.SubscribedTopicRegex != ""
}

// isUnsettled reports whether the members of a classic group may own other partitions than their assignments say.
func isUnsettled(g kmsg.DescribeGroupsResponseGroup) bool {
	return slices.ContainsFunc(g.Members, func(m kmsg.DescribeGroupsResponseGroupMember) bool {
		var md kmsg.ConsumerMemberMetadata
		return g.State != "Stable" || md.ReadFrom(m.ProtocolMetadata) == nil && len(md.OwnedPartitions) > 0
	})
}
