package cli

import (
	"fmt"
	"maps"
	"slices"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/internal/text/table"
)

// Unassigned explains the unread records in those partitions of a topic that are assigned to no member.
type Unassigned struct {
	Text    string
	Command string // deletes the topic's offsets; empty if the group would refuse that
}

// UnassignedOf returns an explanation for each topic of a group that has unread records in unassigned partitions.
func UnassignedOf(g *adminpb.DescribedGroup) (all []Unassigned) {
	byTopic := map[string][]*adminpb.PartitionOffset{}
	for _, o := range slices.Concat(g.GetOffsets(), g.GetUncommitted()) {
		if o.GetUnassignedRecords()+o.GetUnassignedLostRecords() > 0 {
			byTopic[o.GetTopic()] = append(byTopic[o.GetTopic()], o)
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		all = append(all, explainUnassigned(g, byTopic[topic]))
	}
	return all
}

func explainUnassigned(g *adminpb.DescribedGroup, partitions []*adminpb.PartitionOffset) (u Unassigned) {
	var waiting, lost int64
	for _, o := range partitions {
		waiting += o.GetUnassignedRecords()
		lost += o.GetUnassignedLostRecords()
	}
	topic := partitions[0].GetTopic()
	u.Text = fmt.Sprintf("Topic %s has %s in %s that no member has.", topic, table.Count(waiting, "unread record"), table.Count(int64(len(partitions)), "partition"))
	if lost > 0 {
		u.Text += fmt.Sprintf(" The broker has already deleted %s there.", table.Count(lost, "unread record"))
	}
	if !partitions[0].GetUnsubscribed() {
		u.Text += " The members subscribe to the topic. If this lasts, restart a member."
		return u
	}
	u.Text += " If a consumer has stopped, start it again. If the group has left the topic on purpose, delete its offsets there."
	if g.GetType() != "share" {
		u.Text += " kcoord then shows that change as a finding for a day."
		u.Command = shell.Command("kcoord offsets delete %s --topic %s", g.GetGroup(), topic)
	}
	return u
}
