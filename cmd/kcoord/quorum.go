package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/table"
)

type quorumCommand struct {
	adminFlags

	Describe quorumDescribeCommand `cmd:"" help:"Show the leader, the voters and the observers, and how far they lag."`
	Add      quorumAddCommand      `cmd:"" help:"Make an observer a voter."`
	Remove   quorumRemoveCommand   `cmd:"" help:"Make a voter an observer."`
	Transfer quorumTransferCommand `cmd:"" help:"Make another voter the leader."`
	Recover  quorumRecoverCommand  `cmd:"" help:"Make a stopped node a quorum of one, after the majority is lost. Shows the plan first."`
}

type quorumDescribeCommand struct{}

// Run lists the nodes. Without a leader, it lists the known nodes and then fails, so that scripts can wait for a leader.
func (quorumDescribeCommand) Run(ctx context.Context, a *adminFlags) error {
	return a.callAPI(ctx, func(ctx context.Context, api api) error {
		resp, err := api.DescribeQuorum(ctx, &adminpb.DescribeQuorumRequest{})
		if err != nil {
			return err
		}
		if err := a.print(resp, quorumTable(resp), "this node does not know any voters yet"); err != nil {
			return err
		}
		if resp.GetLeaderId() < 0 {
			return errors.New("this node cannot reach a leader: check that a majority of the voters is running, and that they can reach each other's quorum ports")
		}
		notes := []string{fmt.Sprintf("\nNode %d leads in term %d. %s", resp.GetLeaderId(), resp.GetLeaderEpoch(), majorityNote(len(resp.GetVoters())))}
		for _, m := range slices.Concat(resp.GetVoters(), resp.GetObservers()) {
			for _, warning := range m.GetWarnings() {
				notes = append(notes, fmt.Sprintf("Warning for node %d: %s.", m.GetNodeId(), warning))
			}
		}
		return a.printNote(strings.Join(notes, "\n"))
	})
}

func quorumTable(resp *adminpb.DescribeQuorumResponse) *table.Table {
	t := table.New("NODE", "ROLE", "ADDRESS", "DIRECTORY-ID", ">LAG", ">SILENT-FOR")
	addRows := func(members []*adminpb.QuorumMember, role string) {
		for _, m := range members {
			role, lag, silence := role, "-", "-"
			if role == "voter" && m.GetNodeId() == resp.GetLeaderId() {
				role = "leader"
			}
			if m.GetLag() >= 0 {
				lag = fmt.Sprint(m.GetLag())
			}
			if m.GetSilentMs() >= 0 {
				silence = (time.Duration(m.GetSilentMs()) * time.Millisecond).String()
			}
			t.Row(fmt.Sprint(m.GetNodeId()), role, m.GetAddress(), m.GetDirectoryId(), lag, silence)
		}
	}
	addRows(resp.GetVoters(), "voter")
	addRows(resp.GetObservers(), "observer")
	return t
}

func majorityNote(voters int) string {
	return fmt.Sprintf("The quorum needs %d of %s.", voters/2+1, table.Count(int64(voters), "voter"))
}

// voterArguments name a node with one of its data folders.
type voterArguments struct {
	Node        int32  `arg:"" help:"Id of the node."`
	DirectoryID string `placeholder:"ID" help:"Directory id of the node, from kcoord quorum describe (default: any)."`
}

func (v voterArguments) request() *adminpb.VoterRequest {
	return &adminpb.VoterRequest{NodeId: v.Node, DirectoryId: v.DirectoryID}
}

type quorumAddCommand struct{ voterArguments }

// Run makes an observer a voter.
func (c *quorumAddCommand) Run(ctx context.Context, a *adminFlags) error {
	return a.callAPI(ctx, func(ctx context.Context, api api) error {
		resp, err := api.AddVoter(ctx, c.request())
		if err != nil {
			return err
		}
		return a.printChange(resp, fmt.Sprintf("Node %d is a voter. %s", c.Node, majorityNote(int(resp.GetVoters()))))
	})
}

type quorumRemoveCommand struct{ voterArguments }

// Run makes a voter an observer.
func (c *quorumRemoveCommand) Run(ctx context.Context, a *adminFlags) error {
	return a.callAPI(ctx, func(ctx context.Context, api api) error {
		resp, err := api.RemoveVoter(ctx, c.request())
		if err != nil {
			return err
		}
		return a.printChange(resp, fmt.Sprintf("Node %d is no longer a voter. %s", c.Node, majorityNote(int(resp.GetVoters()))))
	})
}

type quorumTransferCommand struct {
	Node *int32 `arg:"" optional:"" help:"Id of the next leader (default: the most up-to-date voter)."`
}

// Run makes another voter the leader.
func (c *quorumTransferCommand) Run(ctx context.Context, a *adminFlags) error {
	return a.callAPI(ctx, func(ctx context.Context, api api) error {
		resp, err := api.TransferLeadership(ctx, &adminpb.TransferLeadershipRequest{NodeId: c.Node})
		if err != nil {
			return err
		}
		return a.printChange(resp, fmt.Sprintf("Node %d leads.", resp.GetLeaderId()))
	})
}

// printChange prints a response as data, or a sentence about it.
func (a *adminFlags) printChange(resp proto.Message, sentence string) error {
	if a.isData() {
		return a.printData(resp)
	}
	return a.printNote(sentence)
}
