// Package quorum implements kcoord quorum, which describes, changes and recovers a quorum, and kcoord storage, which
// formats data folders for one.
package quorum

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/health"
	"github.com/kcoord/kcoord/internal/text/table"
)

// Command is kcoord quorum.
type Command struct {
	cli.AdminFlags

	Describe describeCommand `cmd:"" help:"Show the leader, the voters and the observers, and how far they lag."`
	Add      addCommand      `cmd:"" help:"Make an observer a voter."`
	Remove   removeCommand   `cmd:"" help:"Remove a voter or an observer. If it keeps running, it follows as an observer."`
	Transfer transferCommand `cmd:"" help:"Make another voter the leader."`
	Recover  recoverCommand  `cmd:"" help:"Make a stopped node a quorum of one, after the majority is lost. Shows the plan first."`
}

type describeCommand struct{}

// Run lists the nodes. Without a leader, it lists the known nodes and then fails, so that scripts can wait for a leader.
func (describeCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	return a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := api.DescribeQuorum(ctx, &adminpb.DescribeQuorumRequest{})
		if err != nil {
			return err
		}
		if err := a.Print(resp, quorumTable(resp), "this node does not know any voters yet"); err != nil {
			return err
		}
		if resp.GetLeaderId() < 0 {
			return errors.New("this node cannot reach a leader: check that a majority of the voters is running, and that they can reach each other's quorum ports and have disk space")
		}
		notes := []string{fmt.Sprintf("\nNode %d leads in term %d. %s", resp.GetLeaderId(), resp.GetLeaderEpoch(), majorityNote(len(resp.GetVoters())))}
		for _, m := range slices.Concat(resp.GetVoters(), resp.GetObservers()) {
			if health.IsSilent(resp, m) {
				notes = append(notes, fmt.Sprintf("Node %s. Start it, or check the network to %s. If it is retired, run kcoord quorum remove %d.",
					health.Silence(m), table.Plain(m.GetAddress()), m.GetNodeId()))
			}
			for _, warning := range m.GetWarnings() {
				notes = append(notes, fmt.Sprintf("Warning for node %d: %s.", m.GetNodeId(), warning))
			}
		}
		return a.PrintNote(strings.Join(notes, "\n"))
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

// voterArguments identify a node and one of its data folders.
type voterArguments struct {
	Node        int32  `arg:"" help:"Id of the node."`
	DirectoryID string `placeholder:"ID" help:"Directory id of the node, from kcoord quorum describe (default: any)."`
}

func (v voterArguments) request() *adminpb.VoterRequest {
	return &adminpb.VoterRequest{NodeId: v.Node, DirectoryId: v.DirectoryID}
}

type addCommand struct{ voterArguments }

// Run makes an observer a voter.
func (c *addCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	return a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := api.AddVoter(ctx, c.request())
		if err != nil {
			return err
		}
		return printChange(a, resp, fmt.Sprintf("Node %d is a voter. %s", c.Node, majorityNote(int(resp.GetVoters()))))
	})
}

type removeCommand struct{ voterArguments }

// Run removes a node.
func (c *removeCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	return a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := api.RemoveVoter(ctx, c.request())
		if err != nil {
			return err
		}
		if resp.GetWasObserver() {
			return printChange(a, resp, fmt.Sprintf("Node %d is removed. If it still runs, stop it within an hour.", c.Node))
		}
		return printChange(a, resp, fmt.Sprintf("Node %d is no longer a voter. %s", c.Node, majorityNote(int(resp.GetVoters()))))
	})
}

type transferCommand struct {
	Node *int32 `arg:"" optional:"" help:"Id of the next leader (default: the most up-to-date voter)."`
}

// Run makes another voter the leader.
func (c *transferCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	return a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := api.TransferLeadership(ctx, &adminpb.TransferLeadershipRequest{NodeId: c.Node})
		if err != nil {
			return err
		}
		return printChange(a, resp, fmt.Sprintf("Node %d leads.", resp.GetLeaderId()))
	})
}

// printChange prints the response if the user has asked for a data format. Otherwise it prints the sentence.
func printChange(a *cli.AdminFlags, resp proto.Message, sentence string) error {
	if a.IsData() {
		return a.PrintData(resp)
	}
	return a.PrintNote(sentence)
}
