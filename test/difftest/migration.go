//go:build kafka && full

package difftest

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// migration recognizes the situations in which kcoord migrates a group differently on purpose. docs/differences.md lists
// them.
type migration struct {
	// These describe Kafka's groups before the current op.
	classic  []kmsg.DescribeGroupsResponseGroup
	consumer []kmsg.ConsumerGroupDescribeResponseGroup

	hasDiverged bool // the groups may differ in ways that show only later
}

// migratedDifferently must be called after each op or burst. It reports whether a difference is intended.
func (s *sequence) migratedDifferently(ops []op) (bool, error) {
	classic, err := s.targets[0].describeGroups(s.prefix)
	if err != nil {
		return false, err
	}
	both, err := s.describeConsumerGroups()
	if err != nil {
		return false, err
	}
	has := func(kind string) bool { return slices.ContainsFunc(ops, func(o op) bool { return o.kind == kind }) }
	m, differs := &s.migration, len(ops) > 1 // a group can migrate within a burst
	for _, g := range m.classic {
		differs = differs || (has("consumerJoin") || has("consumerHeartbeat")) && isUnsettled(g)
	}
	for _, g := range m.consumer {
		isClassicNow := slices.ContainsFunc(classic.Groups, func(c kmsg.DescribeGroupsResponseGroup) bool { return c.Group == g.Group && len(c.Members) > 0 })
		hasOnlyClassics := len(g.Members) > 0
		for _, member := range g.Members {
			hasOnlyClassics = hasOnlyClassics && member.MemberType == 0
			isMoving := describe(s.targets[0], &member.Assignment, "") != describe(s.targets[0], &member.TargetAssignment, "")
			m.hasDiverged = m.hasDiverged || isClassicNow && isMoving
		}
		differs = differs || hasOnlyClassics && has("heartbeat")
		// Kafka drops an empty consumer group from its memory even if it refuses the join and writes nothing.
		m.hasDiverged = m.hasDiverged || g.State == "Empty" && has("join") && !isClassicNow
	}
	m.classic, m.consumer = classic.Groups, both[0].Groups
	return differs || m.hasDiverged, nil
}

// isUnsettled reports whether the members of a classic group may own other partitions than their assignments say.
func isUnsettled(g kmsg.DescribeGroupsResponseGroup) bool {
	return slices.ContainsFunc(g.Members, func(m kmsg.DescribeGroupsResponseGroupMember) bool {
		var md kmsg.ConsumerMemberMetadata
		return g.State != "Stable" || md.ReadFrom(m.ProtocolMetadata) == nil && len(md.OwnedPartitions) > 0
	})
}
