package groups

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/text/table"
)

// maxListed limits three lists in the text output: the subscriptions of a group, the topics of a subscription, and the members
// that hold up a rebalance. The JSON output is complete.
const maxListed = 5

func isConsumerGroup(g *adminpb.DescribedGroup) bool { return g.GetType() == "consumer" }

func isClassicGroup(g *adminpb.DescribedGroup) bool {
	return cmp.Or(g.GetType(), "classic") == "classic"
}

func countClassic(g *adminpb.DescribedGroup) (n int) {
	for _, m := range g.GetMembers() {
		if m.GetConsumer().GetClassic() {
			n++
		}
	}
	return n
}

// formatEpoch returns the generation of a classic group, or the epoch of another one.
func formatEpoch(g *adminpb.DescribedGroup) string {
	if !isClassicGroup(g) {
		return fmt.Sprintf("epoch %d", g.GetGeneration())
	}
	return fmt.Sprintf("generation %d", g.GetGeneration())
}

// formatSubscriptions returns a line for each subscription in a consumer group. The most common one comes first.
func formatSubscriptions(g *adminpb.DescribedGroup) string {
	members := map[string]int64{}
	for _, m := range g.GetMembers() {
		if c := m.GetConsumer(); c != nil {
			members[formatSubscription(c)]++
		}
	}
	sorted := slices.SortedFunc(maps.Keys(members), func(a, b string) int { return cmp.Or(cmp.Compare(members[b], members[a]), cmp.Compare(a, b)) })
	text := ""
	for _, s := range sorted[:min(len(sorted), maxListed)] {
		if len(sorted) > 1 {
			s += " (" + table.Count(members[s], "member") + ")"
		}
		text += property("subscription", s)
	}
	if more := len(sorted) - maxListed; more > 0 {
		text += property("subscription", fmt.Sprintf("%d more (see -o wide)", more))
	}
	return text
}

// formatSubscription returns for example "orders, returns, regex clicks-.*".
func formatSubscription(m *adminpb.ConsumerMember) string {
	topics := slices.Sorted(slices.Values(m.GetSubscribedTopics()))
	if more := len(topics) - maxListed; more > 0 {
		topics = append(topics[:maxListed], table.Count(int64(more), "other topic"))
	}
	if regex := m.GetSubscribedRegex(); regex != "" {
		topics = append(topics, "regex "+regex)
	}
	return cmp.Or(strings.Join(topics, ", "), "none")
}

// revoking returns the members that hold up a rebalance, because they have not yet revoked some partitions. The member that has
// held it up the longest comes first.
func revoking(g *adminpb.DescribedGroup) []*adminpb.Member {
	members := slices.DeleteFunc(slices.Clone(g.GetMembers()), func(m *adminpb.Member) bool { return m.GetConsumer().GetRevocation() == nil })
	slices.SortStableFunc(members, func(a, b *adminpb.Member) int {
		return cmp.Compare(a.GetConsumer().GetRevocation().GetSinceMs(), b.GetConsumer().GetRevocation().GetSinceMs())
	})
	return members
}

// formatRevoking describes the members that hold up a rebalance. It returns "" if there are none.
func formatRevoking(g *adminpb.DescribedGroup, now time.Time) string {
	members := revoking(g)
	if len(members) == 0 {
		return ""
	}
	text := fmt.Sprintf("The rebalance waits for %s to revoke partitions:\n", table.Count(int64(len(members)), "member"))
	for i, m := range members[:min(len(members), maxListed)] {
		if i > 0 {
			text += "\n"
		}
		r := m.GetConsumer().GetRevocation()
		text += property("member", m.GetMemberId())
		text += property("client", cmp.Or(m.GetClientId(), "without client.id")+" at "+m.GetClientHost())
		text += property("must revoke", cmp.Or(formatPartitions(r.GetPartitions()), "partitions of deleted topics"))
		text += property("since", fmt.Sprintf("%s, for %s", cli.FormatTime(r.GetSinceMs()), formatSeconds(now.UnixMilli()-r.GetSinceMs())))
		if r.DeadlineMs == nil {
			text += property("will be fenced", "only if its session ends; its next heartbeat tells it to revoke")
		} else {
			text += property("will be fenced", fmt.Sprintf("%s, in %s", cli.FormatTime(r.GetDeadlineMs()), formatSeconds(r.GetDeadlineMs()-now.UnixMilli())))
		}
	}
	if more := len(members) - maxListed; more > 0 {
		text += fmt.Sprintf("\n  and %s\n", table.Count(int64(more), "other member"))
	}
	return text
}

// formatSeconds rounds a duration to seconds. It is never negative, although the clock of kcoord may differ from ours.
func formatSeconds(ms int64) string {
	return (time.Duration(max(ms, 0)) * time.Millisecond).Round(time.Second).String()
}

// consumerTable returns a table of a consumer group's members. A member has one row for each topic in its current or its target
// assignment. Unless wide is set, the column TARGET appears only during a rebalance, and PROTOCOL only during a migration.
func consumerTable(g *adminpb.DescribedGroup, wide bool) *table.Table {
	columns := []struct {
		header string
		shown  bool
	}{
		{"CONSUMER-ID", true}, {"HOST", true}, {"CLIENT-ID", true}, {"PROTOCOL", wide || countClassic(g) > 0}, {">EPOCH", true},
		{"TOPIC", true}, {"PARTITIONS", true}, {"TARGET", wide || g.GetState() != "Stable"},
		{"INSTANCE-ID", wide}, {"RACK", wide}, {"SUBSCRIPTION", wide},
	}
	shown := func(cell func(i int) string) (cells []string) {
		for i, c := range columns {
			if c.shown {
				cells = append(cells, cell(i))
			}
		}
		return cells
	}
	t := table.New(shown(func(i int) string { return columns[i].header })...)
	for _, m := range g.GetMembers() {
		c, protocol := m.GetConsumer(), "consumer"
		if c.GetClassic() {
			protocol = "classic"
		}
		current, target, subscription := rangesByTopic(m.GetAssignment()), rangesByTopic(c.GetTargetAssignment()), formatSubscription(c)
		topics := slices.AppendSeq(slices.Collect(maps.Keys(current)), maps.Keys(target))
		if len(topics) == 0 {
			topics = []string{""}
		}
		slices.Sort(topics)
		for _, topic := range slices.Compact(topics) {
			row := []string{
				m.GetMemberId(), m.GetClientHost(), m.GetClientId(), protocol, strconv.Itoa(int(c.GetEpoch())),
				topic, current[topic], target[topic], m.GetInstanceId(), c.GetRackId(), subscription,
			}
			t.Row(shown(func(i int) string { return row[i] })...)
		}
	}
	return t
}

func rangesByTopic(topics []*adminpb.TopicPartitions) map[string]string {
	ranges := map[string]string{}
	for _, t := range topics {
		ranges[t.GetTopic()] = cli.FormatRanges(t.GetPartitions())
	}
	return ranges
}
