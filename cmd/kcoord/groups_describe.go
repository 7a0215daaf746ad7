package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/table"
)

type groupsDescribeCommand struct {
	Groups []string `arg:"" optional:"" name:"group" help:"Group ids."`
	All    bool     `help:"Show all groups."`
}

// Run shows the state, members and offsets of groups.
func (d *groupsDescribeCommand) Run(ctx context.Context, a *adminFlags) error {
	if (len(d.Groups) == 0) != d.All {
		return usererror.Mark(errors.New("name groups, or show all with --all"))
	}
	return a.callAPI(ctx, func(ctx context.Context, api api) error {
		if d.All {
			listed, err := api.ListGroups(ctx, &adminpb.ListGroupsRequest{})
			if err != nil {
				return err
			}
			for _, g := range listed.GetGroups() {
				d.Groups = append(d.Groups, g.GetGroup())
			}
		}
		resp, err := api.DescribeGroups(ctx, &adminpb.DescribeGroupsRequest{Groups: d.Groups, Offsets: true})
		if err != nil {
			return err
		}
		var errs []error
		if len(resp.GetGroups()) == 0 {
			errs = append(errs, a.printNote("no groups"))
		}
		if a.isData() {
			errs = append(errs, a.printData(resp))
		}
		for i, g := range resp.GetGroups() {
			errs = append(errs, groupError(g))
			if a.isData() {
				continue
			}
			if i > 0 {
				fmt.Println()
			}
			if err := a.describeGroup(g); err != nil {
				return err
			}
		}
		return joinErrors(errs)
	})
}

// groupError returns the error of a group that could not be described, or nil.
func groupError(g *adminpb.DescribedGroup) error {
	switch {
	case g.GetErrorCode() == 0:
		return nil
	case g.GetErrorCode() == int32(kerr.GroupIDNotFound.Code):
		return usererror.Errorf("there is no group %q", g.GetGroup())
	}
	return fmt.Errorf("group %q: %s", g.GetGroup(), formatState(g))
}

func (a *adminFlags) describeGroup(g *adminpb.DescribedGroup) error {
	fmt.Printf("%s: %s\n", table.Plain(g.GetGroup()), formatState(g))
	if g.GetErrorCode() != 0 {
		return nil
	}
	if r := g.GetRebalance(); r != nil {
		fmt.Print(formatRebalance(r))
	}
	if len(g.GetMembers()) > 0 {
		fmt.Println()
		if err := a.printTable(memberTable(g.GetMembers()), ""); err != nil {
			return err
		}
	}
	offsets := slices.Concat(g.GetOffsets(), g.GetUncommitted())
	if len(offsets) == 0 {
		fmt.Println("No offsets are committed.")
		return nil
	}
	slices.SortFunc(offsets, func(a, b *adminpb.PartitionOffset) int {
		return cmp.Or(cmp.Compare(a.GetTopic(), b.GetTopic()), cmp.Compare(a.GetPartition(), b.GetPartition()))
	})
	fmt.Println()
	if err := a.printTable(a.offsetTable(offsets, consumers(g)), ""); err != nil {
		return err
	}
	if err := a.printEndsUnknown(g.GetEndsUnknown()); err != nil {
		return err
	}
	fmt.Print(formatBlocking(g))
	return nil
}

// memberTable returns a table with a row for each member and topic.
func memberTable(members []*adminpb.Member) *table.Table {
	t := table.New("CONSUMER-ID", "HOST", "CLIENT-ID", "TOPIC", "PARTITIONS")
	for _, m := range members {
		if len(m.GetAssignment()) == 0 {
			t.Row(m.GetMemberId(), m.GetClientHost(), m.GetClientId(), formatAssignment(m))
		}
		for _, a := range m.GetAssignment() {
			t.Row(m.GetMemberId(), m.GetClientHost(), m.GetClientId(), a.GetTopic(), formatRanges(a.GetPartitions()))
		}
	}
	return t
}

// formatState describes a group's state in a few words.
func formatState(g *adminpb.DescribedGroup) string {
	switch {
	case g.GetErrorCode() == int32(kerr.GroupIDNotFound.Code):
		return "does not exist"
	case g.GetErrorCode() == int32(kerr.CoordinatorLoadInProgress.Code):
		return "has records that cannot be read (kcoord groups quarantined)"
	case g.GetError() != "":
		return g.GetError()
	}
	text := fmt.Sprintf("%s, generation %d", g.GetState(), g.GetGeneration())
	if g.GetProtocol() != "" {
		text += ", " + table.Plain(g.GetProtocol())
	}
	if n := len(g.GetMembers()); n > 0 {
		text += ", members: " + strconv.Itoa(n)
	}
	return text
}

// formatAssignment formats a member's partitions, for example "orders 0-2,5; returns 1", or "none".
func formatAssignment(m *adminpb.Member) string {
	var topics []string
	for _, t := range m.GetAssignment() {
		topics = append(topics, t.GetTopic()+" "+formatRanges(t.GetPartitions()))
	}
	if topics == nil {
		var a kmsg.ConsumerMemberAssignment
		if raw := m.GetRawAssignment(); len(raw) > 0 && (a.ReadFrom(raw) != nil || len(a.Topics) > 0) {
			return fmt.Sprintf("%d bytes", len(raw)) // the assignment does not have the format of consumers
		}
		return "none"
	}
	return strings.Join(topics, "; ")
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

// offsetTable returns a table with the columns of kafka-consumer-groups. Without consumers it has no column for them.
func (a *adminFlags) offsetTable(offsets []*adminpb.PartitionOffset, consumers map[string]string) *table.Table {
	header := []string{"TOPIC", ">PARTITION", ">CURRENT-OFFSET", ">LOG-END-OFFSET", ">LAG"}
	wide := a.Output == "wide"
	if wide {
		header = append(header, ">LOG-START-OFFSET", ">LEADER-EPOCH", "METADATA")
	}
	if len(consumers) > 0 {
		header = append(header, "CONSUMER-ID")
	}
	t := table.New(header...)
	for _, o := range offsets {
		offset := ""
		if o.GetOffset() >= 0 {
			offset = strconv.FormatInt(o.GetOffset(), 10)
		}
		row := []string{o.GetTopic(), strconv.Itoa(int(o.GetPartition())), offset, formatOptional(o.EndOffset), formatOptional(o.Lag)}
		if wide {
			epoch := ""
			if o.GetLeaderEpoch() >= 0 {
				epoch = strconv.Itoa(int(o.GetLeaderEpoch()))
			}
			row = append(row, formatOptional(o.StartOffset), epoch, o.GetMetadata())
		}
		if len(consumers) > 0 {
			row = append(row, consumers[fmt.Sprint(o.GetTopic(), "-", o.GetPartition())])
		}
		t.Row(row...)
	}
	return t
}

// formatOptional formats a number. nil becomes an empty cell.
func formatOptional(n *int64) string {
	if n == nil {
		return ""
	}
	return strconv.FormatInt(*n, 10)
}

// printEndsUnknown explains why the table has no end offsets and no lag.
func (a *adminFlags) printEndsUnknown(reason string) error {
	if reason == "" {
		return nil
	}
	_, err := fmt.Printf("The end offsets of some partitions are unknown: %s\n", table.Plain(reason))
	return err
}
