package main

import (
	"context"
	"fmt"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/text/table"
)

type clientsCommand struct {
	cli.AdminFlags

	List clientsListCommand `cmd:"" help:"List the clients of one node. With --old, list the clients that Kafka 4 would refuse. In a quorum, ask each node."`
}

type clientsListCommand struct {
	Old bool `help:"List the clients that have sent request versions that Kafka 4 removed, even if they have disconnected."`
}

// Run lists clients.
func (l *clientsListCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	if l.Old {
		return a.CallAPI(ctx, func(ctx context.Context, api cli.API) error { return listOldClients(ctx, a, api) })
	}
	return a.CallAPI(ctx, func(ctx context.Context, api cli.API) error { return listConnectedClients(ctx, a, api) })
}

func listConnectedClients(ctx context.Context, a *cli.AdminFlags, api cli.API) error {
	resp, err := api.ListClients(ctx, &adminpb.ListClientsRequest{})
	if err != nil {
		return err
	}
	t := table.New("CLIENT-ID", "HOST", "SOFTWARE", ">CONNECTIONS", "SINCE", "OLD")
	for _, c := range resp.GetClients() {
		old := "no"
		if c.GetOld() {
			old = "yes"
		}
		t.Row(c.GetClientId(), c.GetHost(), c.GetSoftware(), fmt.Sprint(c.GetConnections()), cli.FormatTime(c.GetSinceMs()), old)
	}
	return a.Print(resp, t, "no clients are connected")
}

func listOldClients(ctx context.Context, a *cli.AdminFlags, api cli.API) error {
	resp, err := api.ListOldClients(ctx, &adminpb.ListOldClientsRequest{})
	if err != nil {
		return err
	}
	t := table.New("CLIENT-ID", "HOST", "REQUEST", ">COUNT", "OUTCOME", "FIRST-SEEN", "LAST-SEEN")
	for _, c := range resp.GetClients() {
		t.Row(c.GetClientId(), c.GetHost(), fmt.Sprintf("%s v%d", c.GetApi(), c.GetVersion()), fmt.Sprint(c.GetRequests()),
			c.GetOutcome(), cli.FormatTime(c.GetFirstSeenMs()), cli.FormatTime(c.GetLastSeenMs()))
	}
	if err := a.Print(resp, t, "no old clients since kcoord has started"); err != nil || resp.GetEvicted() == 0 {
		return err
	}
	return a.PrintNote(fmt.Sprintf("The list is full, so kcoord has evicted %s.", table.Count(resp.GetEvicted(), "idle row")))
}
