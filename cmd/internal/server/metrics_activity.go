package server

import (
	"bufio"

	"github.com/kcoord/kcoord/internal/extras/lag"
)

// The first three metrics have the names and labels of kafka_exporter. That exporter has no metric for a group's state.
var (
	gaugeMembers   = lagGauge{"kafka_consumergroup_members", "consumergroup", "Members of a group."}
	gaugeOffsetSum = lagGauge{"kafka_consumergroup_current_offset_sum", "consumergroup,topic", "Sum of a group's committed offsets in a topic."}
	gaugeOffset    = lagGauge{"kafka_consumergroup_current_offset", "consumergroup,topic,partition", "Committed offset. Only with `metrics.group.lag=partitions`."}
	gaugeState     = lagGauge{"kafka_consumergroup_state", "consumergroup,state", "1 for the current state of each group."}
	gaugeLateAfter = lagGauge{"kcoord_group_late_after_seconds", "consumergroup", "The lag in seconds above which a group counts as late, as set by `lag.rules`. Infinite for the groups of console tools."}
)

// manyGroups is the number of groups above which writeActivity skips groups without members, because their series would more than
// double the size of a scrape. writeActivity skips no group if the operator has asked for per-partition metrics.
const manyGroups = 100_000

// writeActivity writes the members, the state and the committed offsets of groups.
func writeActivity(w *bufio.Writer, s *lag.Snapshot) {
	hasAll := s.HasPartitions || s.Len() <= manyGroups
	isShown := func(g *lag.Group) bool { return hasAll || g.Members > 0 }
	writeGroups(w, s, gaugeMembers, func(lines, prefix []byte, g *lag.Group) []byte {
		if !isShown(g) || !s.KnowsMembers(g) {
			return lines
		}
		return appendNumber(append(lines, prefix...), int64(g.Members))
	})
	writeGroups(w, s, gaugeState, func(lines, prefix []byte, g *lag.Group) []byte {
		state := s.State(g)
		if !isShown(g) || state == "" {
			return lines
		}
		lines = append(append(lines, prefix...), `",state="`...)
		return appendNumber(append(lines, state...), 1)
	})
	writeGroups(w, s, gaugeOffsetSum, func(lines, prefix []byte, g *lag.Group) []byte {
		if !isShown(g) {
			return lines
		}
		for t := range g.Topics() {
			if g.WithoutEnd == 0 || !t.IsPartial() { // skip an incomplete sum, which would look like a rewind of the offsets
				lines = appendNumber(appendTopic(append(lines, prefix...), t.Name), t.OffsetSum())
			}
		}
		return lines
	})
	if !s.HasPartitions {
		return
	}
	writeGroups(w, s, gaugeOffset, func(lines, prefix []byte, g *lag.Group) []byte {
		for t := range g.Topics() {
			for partition, offset := range t.Offsets() {
				lines = appendNumber(appendPartition(append(lines, prefix...), t.Name, partition), offset)
			}
		}
		return lines
	})
}

// writeRules writes the lag threshold in seconds that the setting lag.rules gives each group. Alerts compare it with the group's
// lag.
func writeRules(w *bufio.Writer, s *lag.Snapshot) {
	writeGroups(w, s, gaugeLateAfter, func(lines, prefix []byte, g *lag.Group) []byte {
		if s.IsThrowaway(g) {
			return append(append(lines, prefix...), "\"} +Inf\n"...)
		}
		if g.Rule.LateAfter == 0 {
			return lines
		}
		return appendNumber(append(lines, prefix...), int64(g.Rule.LateAfter.Seconds()))
	})
}
