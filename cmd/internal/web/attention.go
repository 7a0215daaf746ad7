package web

import (
	"cmp"
	"fmt"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// finding is a sentence about a problem. If it has a link, it reads: Noun Name Text.
type finding struct {
	Tone             string
	Noun, Name, Link string
	Text             string
	Command          string // may be empty
}

// Findings returns what needs attention, the most serious problems first.
func (n *nowView) Findings() (all []finding) {
	add := func(tone, command, format string, args ...any) {
		all = append(all, finding{Tone: tone, Text: sentence(fmt.Sprintf(format, args...)), Command: command})
	}
	addGroups := func(tone string, found *adminpb.GroupFindings, others string, describe func(*adminpb.ListedGroup, int64) string) {
		for _, f := range found.GetWorst() {
			id := f.GetGroup().GetGroup()
			all = append(all, finding{Tone: tone, Noun: "Group", Name: id, Link: groupLink(id), Text: describe(f.GetGroup(), f.GetSinceMs())})
		}
		if more := int(found.GetCount()) - len(found.GetWorst()); more > 0 {
			add(tone, "", "The same applies to %s: %s", count(more, "more group"), others)
		}
	}

	if n.Quorum != nil && n.Quorum.GetLeaderId() < 0 {
		add("bad", n.Command("kcoord quorum describe"), "The quorum has no leader. Check that a majority of the voters is running")
	}
	for _, node := range n.Nodes() {
		if node.IsSilent && node.Role == "voter" {
			add("bad", "", "Node %d does not respond to the leader", node.GetNodeId())
		}
		for _, warning := range node.GetWarnings() {
			add("warn", "", "Node %d: %s", node.GetNodeId(), warning)
		}
	}
	if groups := len(n.Quarantined.GetGroups()); groups > 0 {
		add("bad", n.Command("kcoord groups quarantined"), "kcoord cannot read the records of %s", count(groups, "group"))
	}
	if ids := len(n.QuarantinedTxns.GetTransactions()); ids > 0 {
		add("bad", n.Command("kcoord txns quarantined"), "kcoord cannot read the records of %s", count(ids, "transactional id"))
	}
	addGroups("bad", n.Survey.GetLost(), "lost records", func(g *adminpb.ListedGroup, _ int64) string {
		return fmt.Sprintf("has lost %s: the broker has deleted records that the group had not committed.", count(g.GetLostRecords(), "record"))
	})
	addGroups("bad", n.Survey.GetStalled(), "members and lag, but no progress", func(g *adminpb.ListedGroup, since int64) string {
		return fmt.Sprintf("has made no progress for %s, and is %s behind.", n.Ago(since), behind(g))
	})
	addGroups("warn", n.Survey.GetRebalancing(), "a long rebalance", func(_ *adminpb.ListedGroup, since int64) string {
		return fmt.Sprintf("has been rebalancing for %s.", n.Ago(since))
	})
	addGroups("warn", n.Survey.GetGrowing(), "growing lag", func(g *adminpb.ListedGroup, _ int64) string {
		return fmt.Sprintf("is %s behind, and its lag grows by %s a minute.", behind(g), count(g.GetLagChange(), "record"))
	})
	for _, t := range n.LongOpen() {
		id := t.GetTransactionalId()
		all = append(all, finding{Tone: "warn", Noun: "Transaction", Name: id, Link: txnLink(id), Text: fmt.Sprintf(
			"has been open for %s. Consumers with read_committed wait for it.", n.Ago(cmp.Or(t.GetStartedMs(), t.GetUpdatedMs())))})
	}
	addGroups("warn", n.Survey.GetUnmirrored(), "no mirror at the broker", func(g *adminpb.ListedGroup, _ int64) string {
		return "is not mirrored: " + text(cmp.Or(g.GetMirrorProblem(), "a client uses it directly at the broker")) + "."
	})
	if r := n.Versions.GetRewrite(); r.GetUnderWay() && r.GetProblem() != "" {
		add("warn", n.Command("kcoord downgrade status"), "The downgrade to %s makes no progress: %s", r.GetTo(), r.GetProblem())
	}
	addGroups("warn", n.Survey.GetUnknown(), "an unknown lag", func(g *adminpb.ListedGroup, _ int64) string {
		if n := g.GetUncommittedPartitions(); n > 0 {
			return fmt.Sprintf("has no committed offset in %s with records, so its lag is unknown.", count(n, "partition"))
		}
		return fmt.Sprintf("has an unknown lag in %s.", count(g.GetUnknownPartitions(), "partition"))
	})
	if reason := cmp.Or(n.Survey.GetEndsUnknown(), n.Survey.GetOffsetsUnknown()); reason != "" {
		add("warn", "", "The lag of some groups is unknown: %s", reason)
	}
	if reason := n.Survey.GetBrokerUnknown(); reason != "" {
		add("warn", "", "Groups of the broker may be missing: %s", reason)
	}
	return all
}

// behind returns a group's lag in records and, if that is known, in time.
func behind(g *adminpb.ListedGroup) string {
	if g.LagSeconds == nil {
		return count(g.GetLag(), "record")
	}
	return fmt.Sprintf("%s (%s)", count(g.GetLag(), "record"), seconds(g.LagSeconds))
}
