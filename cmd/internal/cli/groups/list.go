package groups

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/text/table"
)

type listCommand struct {
	State            []string `placeholder:"STATE" help:"List only groups in these states."`
	Type             []string `placeholder:"TYPE" help:"List only groups of these types (classic, consumer, share, streams)."`
	Pattern          string   `placeholder:"REGEXP" help:"List only groups whose id matches this regular expression (RE2) completely."`
	OnlyWithLag      bool     `help:"List only groups that lag, or whose consumers have not committed offsets yet."`
	OnlyWithFindings bool     `help:"List only groups that need attention, or that kcoord could not judge."`
	cli.OwnerFlag
}

// Run lists groups with their members and lag.
func (l *listCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	return a.StreamAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := api.ListGroups(ctx, &adminpb.ListGroupsRequest{States: l.State, Types: l.Type, Pattern: l.Pattern, Lag: true, RecentLag: true, Broker: l.WantsBroker()})
		if err != nil {
			return err
		}
		resp.Judged = nil // omit this field from the JSON and YAML output
		if !l.WantsKcoord() {
			resp.Groups = nil
		}
		// An operator takes an empty list to mean that it is safe to remove kcoord. But if the broker still has a copy of a
		// deleted group, that group would come back after the removal. So look for such groups too.
		if !l.WantsBroker() && len(resp.Groups)+len(l.State)+len(l.Type) == 0 {
			all, err := api.ListGroups(ctx, &adminpb.ListGroupsRequest{Pattern: l.Pattern, Broker: true})
			if err != nil {
				return err
			}
			resp.DeletedGroups, resp.BrokerUnknown = all.GetDeletedGroups(), all.GetBrokerUnknown()
		}
		empty := "no groups"
		if l.Pattern != "" {
			empty = fmt.Sprintf("no groups (--pattern %q must match the whole id)", l.Pattern)
		}
		if l.OnlyWithLag {
			empty = "no group lags"
			resp.Groups, resp.BrokerGroups = slices.DeleteFunc(resp.Groups, hasNoLag), slices.DeleteFunc(resp.BrokerGroups, hasNoLag)
		}
		if l.OnlyWithFindings {
			empty = "no listed group has a finding"
			resp.Groups, resp.BrokerGroups = slices.DeleteFunc(resp.Groups, hasNoFinding), slices.DeleteFunc(resp.BrokerGroups, hasNoFinding)
		}
		if reason := resp.GetBrokerUnknown(); reason != "" && len(resp.Groups)+len(resp.BrokerGroups) == 0 {
			return a.FailEmptyList(resp, "groups", reason)
		}
		if err := printGroups(a, resp, empty); err != nil {
			return err
		}
		if !l.WantsBroker() {
			warnOfCopies(resp)
		} else if err := l.WarnOfBroker("groups", resp.GetBrokerUnknown()); err != nil {
			return err
		}
		switch {
		case l.OnlyWithLag && resp.GetEndsUnknown() != "":
			return fmt.Errorf("groups may be missing, because the end offsets of some partitions are unknown: %s", resp.GetEndsUnknown())
		case l.OnlyWithFindings && l.WantsBroker() && resp.GetBrokerUnknown() != "":
			return fmt.Errorf("groups may be missing, because the broker's groups are unknown: %s", resp.GetBrokerUnknown())
		case a.IsData():
			return nil
		}
		return a.PrintEndsUnknown(resp.GetEndsUnknown())
	})
}

// warnOfCopies warns of groups that kcoord has deleted, but whose offsets still have a copy at the broker. These groups would
// come back if kcoord were removed.
func warnOfCopies(resp *adminpb.ListGroupsResponse) {
	if deleted := resp.GetDeletedGroups(); len(deleted) > 0 {
		cli.Warnf("Warning: the broker still has a copy of %s, such as %q. Before you remove kcoord, run: kcoord groups give-back '.*'",
			table.Count(int64(len(deleted)), "deleted group"), deleted[0])
	}
}

// noticeableAge is a threshold: if the lag was computed at least this long ago, a note below the table shows its age.
const noticeableAge = 2 * time.Second

// printGroups prints a list of groups. In JSON and YAML, the groups with the highest lag come first. A table sorts the groups by
// the urgency of their findings, and then by lag.
func printGroups(a *cli.AdminFlags, resp *adminpb.ListGroupsResponse, empty string) error {
	if a.IsData() {
		slices.SortFunc(resp.Groups, compareLag)
		slices.SortFunc(resp.BrokerGroups, compareLag)
		return a.PrintData(resp)
	}
	all := sortByFindings(slices.Concat(resp.Groups, resp.BrokerGroups))
	if err := a.PrintTable(groupTable(a, all), empty); err != nil {
		return err
	}
	cli.WarnOfLag(all)
	if slices.ContainsFunc(all, hasUnassigned) {
		cli.Warnf("UNASSIGNED counts the records that wait in partitions that no member has. kcoord groups describe shows them.")
	}
	printMirrorProblems(all)
	if age := time.Duration(resp.GetLagAgeMs()) * time.Millisecond; age >= noticeableAge {
		cli.Warnf("The lag is %s old. kcoord groups describe shows the current lag of a group.", age.Round(time.Second))
	}
	return nil
}

// hasNoLag reports whether a group certainly has no lag, no lost records, and no records in unassigned partitions. It returns
// false if a partition has no committed offset, because its consumer may be stuck at the first record.
func hasNoLag(g *adminpb.ListedGroup) bool {
	return g.GetLag() == 0 && !cli.IsPartial(g) && !cli.HasLost(g) && !hasUnassigned(g)
}

func hasUnassigned(g *adminpb.ListedGroup) bool { return g.GetUnassignedRecords() > 0 }

// compareLag sorts the highest lag first. Groups whose lag is unknown, for example because they have never committed,
// come before those without lag.
func compareLag(a, b *adminpb.ListedGroup) int {
	rank := func(g *adminpb.ListedGroup) int {
		if g.GetLag() == 0 && (g.Lag == nil || cli.IsPartial(g)) {
			return 0
		}
		return 1
	}
	if c := cmp.Compare(b.GetLag(), a.GetLag()); c != 0 { // not cmp.Or, which would compare the names even if the lags differ
		return c
	} else if c := cmp.Compare(rank(a), rank(b)); c != 0 {
		return c
	}
	return strings.Compare(a.GetGroup(), b.GetGroup())
}

// formatLag returns the lag of a group. It adds a plus sign if the lag of some partitions is unknown.
func formatLag(g *adminpb.ListedGroup) string {
	text := cli.FormatOptional(g.Lag)
	if g.Lag != nil && cli.IsPartial(g) {
		text += "+"
	}
	return text
}

func groupTable(a *cli.AdminFlags, groups []*adminpb.ListedGroup) *table.Table {
	header := []string{"GROUP", "STATE", ">MEMBERS", ">LAG", "TYPE"}
	if a.Output == "wide" {
		header = append(header, "PROTOCOL-TYPE")
	}
	last := []string{"OWNER"}
	if slices.ContainsFunc(groups, cli.HasLagTime) {
		last = append(last, ">LAG-TIME")
	}
	if slices.ContainsFunc(groups, cli.HasLost) {
		last = []string{"OWNER", ">LAG-TIME", ">LOST"}
	}
	columns := len(header) + len(last)
	showsUnassigned := slices.ContainsFunc(groups, hasUnassigned)
	if showsUnassigned {
		last = append(last, ">UNASSIGNED")
	}
	if slices.ContainsFunc(groups, func(g *adminpb.ListedGroup) bool { return !hasNoFinding(g) || g.GetIgnored() }) {
		last = append(last, "FINDING")
	}
	t := table.New(slices.Concat(header, last)...)
	for _, g := range groups {
		row := []string{g.GetGroup(), g.GetState(), strconv.Itoa(int(g.GetMembers())), formatLag(g), g.GetType(), g.GetProtocolType()}
		owner := cli.FormatOwner(g.GetOwner(), g.GetMovingTo())
		if g.GetBypass() != "" {
			owner += ", bypassed"
		}
		row = append(row[:len(header)], owner, cli.FormatLagTime(g.LagSeconds), cli.FormatOptional(g.LostRecords))
		row = row[:columns]
		if showsUnassigned {
			row = append(row, cli.FormatOptional(g.UnassignedRecords))
		}
		t.Row(append(row, formatKinds(g, a.Output == "wide"))...)
	}
	return t
}

// printMirrorProblems explains for the first few groups why their offsets are not copied to the broker. Groups whose clients
// bypass kcoord come first.
func printMirrorProblems(groups []*adminpb.ListedGroup) {
	const most = 5
	groups = slices.DeleteFunc(slices.Clone(groups), func(g *adminpb.ListedGroup) bool { return g.GetMirrorProblem() == "" })
	slices.SortStableFunc(groups, func(a, b *adminpb.ListedGroup) int { return cmp.Compare(b.GetBypass(), a.GetBypass()) })
	for _, g := range groups[:min(len(groups), most)] {
		cli.Warnf("Warning: group %q is not mirrored: %s", g.GetGroup(), table.Plain(g.GetMirrorProblem()))
	}
	if more := len(groups) - most; more > 0 {
		cli.Warnf("Warning: -o json shows the problems of %s.", table.Count(int64(more), "more group"))
	}
}
