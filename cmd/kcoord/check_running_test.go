package main

import (
	"testing"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli/check"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/health"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
)

func TestBypassIsExpectedUntilKcoordCoordinates(t *testing.T) {
	condition := &adminpb.NodeCondition{
		Sidecars:   map[int32]string{2: string(sidecars.Unmoved)},
		PathFaults: []*adminpb.PathFault{{Text: "Clients bypass kcoord", Bypass: true}, {Text: "Clients fail"}},
	}
	status := &adminpb.DescribeStatusResponse{
		Node: &adminpb.DescribeNodeResponse{Condition: condition}, TransactionalIds: new(int32(0)), NewGroupsAtBroker: new(true), NewTxnsAtBroker: new(true),
	}
	for _, text := range append(health.MissingSidecars(condition), "Clients bypass kcoord", "Clients fail") {
		status.Attention = append(status.Attention, &adminpb.Problem{Text: text + ".", Command: "kcoord check"})
	}
	for groups, want := range map[int32]int{0: 1, 1: 3} {
		status.Groups = &groups
		if found := runningProblems(config.Config{}, status); len(found) != want {
			t.Errorf("with %d groups, want %d warnings: %v", groups, want, found)
		}
	}
}

func TestFailedCheckOfTheServerFails(t *testing.T) {
	for kind, want := range map[string]check.Level{health.StoreCheck: check.Fail, health.VerificationCheck: check.Fail, health.RightCheck: check.Warn} {
		failed := &adminpb.FailedCheck{Kind: kind, Text: "broken"}
		found := runningProblems(config.Config{}, &adminpb.DescribeStatusResponse{
			Node: &adminpb.DescribeNodeResponse{Condition: &adminpb.NodeCondition{FailedChecks: []*adminpb.FailedCheck{failed}}},
			Attention: []*adminpb.Problem{
				{Kind: kind, Text: health.CheckText(failed), Command: "kcoord check"}, {Kind: kind, Text: "A check of node 2 fails.", Command: "kcoord check"},
			},
		})
		if len(found) != 2 || found[0].Level != want || found[1].Level != check.Warn {
			t.Errorf("%s: %v", kind, found)
		}
	}
}
