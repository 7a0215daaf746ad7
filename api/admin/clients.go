package admin

import (
	"context"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/model/clients"
)

// Listener provides the lists of Kafka clients. *kafka.Server implements it.
type Listener interface {
	Clients() []clients.Connected
	OldClients() *clients.Registry
}

type kafkaClients struct {
	adminpb.UnimplementedClientsServer
	listener Listener
}

// ListClients lists the connected clients.
func (k *kafkaClients) ListClients(context.Context, *adminpb.ListClientsRequest) (*adminpb.ListClientsResponse, error) {
	resp := &adminpb.ListClientsResponse{}
	for _, c := range k.listener.Clients() {
		resp.Clients = append(resp.Clients, &adminpb.ConnectedClient{
			ClientId: c.ID, Host: c.Host, Software: c.Software, Connections: int32(c.Connections), SinceMs: c.Since.UnixMilli(), Old: c.IsOld,
		})
	}
	return resp, nil
}

// ListOldClients lists the clients that have sent request versions that Kafka 4 removed.
func (k *kafkaClients) ListOldClients(context.Context, *adminpb.ListOldClientsRequest) (*adminpb.ListOldClientsResponse, error) {
	usages, evicted := k.listener.OldClients().List()
	resp := &adminpb.ListOldClientsResponse{Evicted: evicted}
	for _, u := range usages {
		resp.Clients = append(resp.Clients, &adminpb.OldClient{
			ClientId: u.ID, Host: u.Host, Api: u.API, Version: int32(u.Version),
			FirstSeenMs: u.FirstSeen.UnixMilli(), LastSeenMs: u.LastSeen.UnixMilli(),
			Requests: u.Requests, Denied: u.Denied, Outcome: string(u.Outcome),
		})
	}
	return resp, nil
}
