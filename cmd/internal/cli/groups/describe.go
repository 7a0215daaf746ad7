package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/extras/history"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/table"
)

type describeCommand struct {
	Groups []string `arg:"" optional:"" name:"group" help:"Group ids."`
	All    bool     `help:"Show all groups, also the broker's."`
	cli.PatternFlag
}

// lists reports whether --all or --pattern selects the groups, so that the command must list them first.
func (d *describeCommand) lists() bool { return d.All || len(d.Pattern) > 0 }

// Run shows the state, members and offsets of groups.
func (d *describeCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	if (len(d.Groups) == 0) != d.lists() {
		return usererror.Mark(errors.New("name groups, or show all with --all, or some with --pattern"))
	}
	return a.StreamAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := d.describe(ctx, api)
		if err != nil {
			return err
		}
		var errs []error
		if len(resp.GetGroups()) == 0 {
			errs = append(errs, a.PrintNote("no groups"))
		}
		if a.IsData() {
			errs = append(errs, a.PrintData(resp))
		}
		for i, g := range resp.GetGroups() {
			deletion := findDeletion(ctx, api, g)
			if deletion != nil {
				errs = append(errs, deletedError(g.GetGroup(), deletion))
			} else if !d.lists() || !hasOnlyRefusals(g) {
				errs = append(errs, groupError(g))
			}
			if a.IsData() {
				continue
			}
			if i > 0 {
				fmt.Println()
			}
			if err := describeGroup(a, g); err != nil {
				return err
			}
			fmt.Print(formatFindings(g, table.StyleFor(os.Stdout).Width))
			if deletion != nil {
				fmt.Print("\n", history.FormatEvent(deletion))
			}
		}
		return cli.JoinErrors(errs)
	})
}

// brokerGroupsAtOnce is how many of the broker's groups one call describes. kcoord asks the broker separately for each share
// group and each group with an error, so more groups could exceed the call's time limit.
const brokerGroupsAtOnce = 200

// describe returns the descriptions of the selected groups. With --all or --pattern, the broker's groups come after kcoord's.
func (d *describeCommand) describe(ctx context.Context, api cli.API) (*adminpb.DescribeGroupsResponse, error) {
	own, brokers := d.Groups, []string(nil)
	if d.lists() {
		// Ask for the lag too, because only then does the server check whether ACLs hide some groups.
		listed, err := api.ListMatching(ctx, &adminpb.ListGroupsRequest{Broker: true, Lag: true, RecentLag: true}, d.Pattern)
		if err != nil {
			return nil, err
		}
		if reason := listed.GetBrokerUnknown(); reason != "" && len(listed.GetGroups())+len(listed.GetBrokerGroups()) == 0 {
			return nil, fmt.Errorf("the broker's groups are unknown: %s", reason)
		}
		if err := (cli.OwnerFlag{}).WarnOfBroker("groups", listed.GetBrokerUnknown()); err != nil {
			return nil, err
		}
		own, brokers = cli.GroupIDs(listed.GetGroups()), cli.GroupIDs(listed.GetBrokerGroups())
	}
	all := &adminpb.DescribeGroupsResponse{}
	for _, ids := range slices.AppendSeq([][]string{own}, slices.Chunk(brokers, brokerGroupsAtOnce)) {
		resp, err := cli.Call(ctx, api.DescribeGroups, &adminpb.DescribeGroupsRequest{Groups: ids, Offsets: true, Broker: true, Findings: true})
		if err != nil {
			return nil, err
		}
		all.Groups = append(all.Groups, resp.GetGroups()...)
	}
	return all, nil
}

func isMissing(g *adminpb.DescribedGroup) bool {
	return g.GetErrorCode() == int32(kerr.GroupIDNotFound.Code)
}

func hasOnlyRefusals(g *adminpb.DescribedGroup) bool {
	return isMissing(g) && len(g.GetFindings()) > 0
}

// groupError returns the error of a group that could not be described, or nil.
func groupError(g *adminpb.DescribedGroup) error {
	switch {
	case g.GetErrorCode() == 0:
		return nil
	case g.GetAtBroker() && g.GetErrorCode() == int32(kerr.GroupIDNotFound.Code): // here GroupIDNotFound does not mean that the group is missing, only that kcoord has not asked the broker
		return usererror.Mark(errors.New(admin.AtBroker(g.GetGroup(), false)))
	case g.GetAtBroker():
		return fmt.Errorf("the broker owns group %q, and %s", g.GetGroup(), g.GetError())
	case hasOnlyRefusals(g):
		return usererror.Errorf("group %q has no offsets yet, because kcoord has refused its commits", g.GetGroup())
	case g.GetErrorCode() == int32(kerr.GroupIDNotFound.Code):
		return usererror.Errorf("there is no group %q", g.GetGroup())
	}
	return fmt.Errorf("group %q: %s", g.GetGroup(), formatState(g))
}

func describeGroup(a *cli.AdminFlags, g *adminpb.DescribedGroup) error {
	fmt.Printf("%s: %s\n", table.Plain(g.GetGroup()), cli.Advice(formatState(g)))
	if g.GetErrorCode() != 0 {
		return nil
	}
	fmt.Print(formatDetails(g, time.Now()))
	if len(g.GetMembers()) > 0 {
		fmt.Println()
		if err := a.PrintTable(memberTable(g, a.Output == "wide"), ""); err != nil {
			return err
		}
	}
	offsets := slices.Concat(g.GetOffsets(), g.GetUncommitted())
	if g.GetType() == "share" {
		fmt.Println("A share group commits no offsets. The broker reports its start offsets and its lag.")
	} else if len(offsets) == 0 {
		fmt.Println("No offsets are committed.")
	}
	if len(offsets) == 0 {
		return a.PrintEndsUnknown(g.GetEndsUnknown())
	}
	slices.SortFunc(offsets, func(a, b *adminpb.PartitionOffset) int {
		return cmp.Or(cmp.Compare(a.GetTopic(), b.GetTopic()), cmp.Compare(a.GetPartition(), b.GetPartition()))
	})
	fmt.Println()
	if err := a.PrintTable(a.OffsetTable(offsets, consumers(g)), ""); err != nil {
		return err
	}
	if err := a.PrintLagNotes(offsets, g.GetEndsUnknown(), g.GetType() == "share"); err != nil {
		return err
	}
	fmt.Print(formatUnassigned(g, table.StyleFor(os.Stdout).Width), formatBlocking(g))
	return nil
}

// formatDetails describes a group's subscriptions, its latest commit, its latest rebalance, and the members that hold up a
// running rebalance.
func formatDetails(g *adminpb.DescribedGroup, now time.Time) string {
	text := formatSubscriptions(g)
	if isConsumerGroup(g) && len(g.GetMembers()) > 0 && g.GetState() != "Stable" {
		epoch := strconv.Itoa(int(g.GetAssignmentEpoch()))
		if g.GetAssignmentEpoch() < g.GetGeneration() {
			epoch += ", and a new assignment is pending"
		}
		text += property("assignment epoch", epoch)
	}
	switch {
	case g.LastCommitMs != nil:
		age := float64(max(now.UnixMilli()-g.GetLastCommitMs(), 0)) / 1000
		text += property("last commit", cli.FormatTime(g.GetLastCommitMs())+", "+cli.FormatLagTime(&age)+" ago (a reset counts too)")
	case len(g.GetOffsets()) == 0 && len(g.GetUncommitted()) > 0 && g.GetType() != "share":
		text += property("last commit", "none")
	}
	if r := g.GetRebalance(); r != nil {
		text += formatRebalance(r, g.GetAtBroker())
	}
	if waits := formatRevoking(g, now); waits != "" {
		text += "\n" + waits
	}
	return text
}

// property returns an indented line with a name and a value.
func property(name, value string) string {
	return fmt.Sprintf("  %-16s %s\n", name, table.Plain(value))
}

// memberTable returns a table with a row for each member and topic.
func memberTable(g *adminpb.DescribedGroup, wide bool) *table.Table {
	if isConsumerGroup(g) {
		return consumerTable(g, wide)
	}
	t := table.New("CONSUMER-ID", "HOST", "CLIENT-ID", "TOPIC", "PARTITIONS")
	for _, m := range g.GetMembers() {
		if len(m.GetAssignment()) == 0 {
			t.Row(m.GetMemberId(), m.GetClientHost(), m.GetClientId(), formatAssignment(m))
		}
		for _, a := range m.GetAssignment() {
			t.Row(m.GetMemberId(), m.GetClientHost(), m.GetClientId(), a.GetTopic(), cli.FormatRanges(a.GetPartitions()))
		}
	}
	return t
}

// formatState describes a group's state in a few words.
func formatState(g *adminpb.DescribedGroup) string {
	switch {
	case g.GetAtBroker() && g.GetErrorCode() != 0:
		return "at the broker"
	case hasOnlyRefusals(g):
		return "has only refused commits"
	case g.GetErrorCode() == int32(kerr.GroupIDNotFound.Code):
		return "does not exist"
	case g.GetErrorCode() == int32(kerr.CoordinatorLoadInProgress.Code):
		return "has records that cannot be read (kcoord groups quarantined)"
	case g.GetError() != "":
		return g.GetError()
	}
	text := g.GetState()
	if g.GetAtBroker() {
		text += ", at the broker"
	}
	if !isClassicGroup(g) {
		text += ", " + g.GetType() + " protocol"
	}
	if g.GetGeneration() >= 0 {
		text += ", " + formatEpoch(g)
	}
	if g.GetProtocol() != "" {
		text += ", " + table.Plain(g.GetProtocol())
	}
	if n := len(g.GetMembers()); n > 0 {
		text += ", members: " + strconv.Itoa(n)
	}
	if n := countClassic(g); n > 0 {
		text += fmt.Sprintf(" (%d classic)", n)
	}
	return text
}

// formatAssignment formats a member's partitions, for example "orders 0-2,5; returns 1", or "none".
func formatAssignment(m *adminpb.Member) string {
	if len(m.GetAssignment()) == 0 {
		var a kmsg.ConsumerMemberAssignment
		if raw := m.GetRawAssignment(); len(raw) > 0 && (a.ReadFrom(raw) != nil || len(a.Topics) > 0) {
			return fmt.Sprintf("%d bytes", len(raw)) // the assignment does not have the format of consumers
		}
		return "none"
	}
	return formatPartitions(m.GetAssignment())
}

func formatPartitions(topics []*adminpb.TopicPartitions) string {
	var texts []string
	for _, t := range topics {
		texts = append(texts, t.GetTopic()+" "+cli.FormatRanges(t.GetPartitions()))
	}
	return strings.Join(texts, "; ")
}

// consumers maps each assigned partition ("topic-0") to the id of its member.
func consumers(g *adminpb.DescribedGroup) map[string]string {
	ids := map[string]string{}
	for _, m := range g.GetMembers() {
		for _, t := range m.GetAssignment() {
			for _, p := range t.GetPartitions() {
				ids[fmt.Sprint(t.GetTopic(), "-", p)] = m.GetMemberId()
			}
		}
	}
	return ids
}
