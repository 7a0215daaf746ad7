// Package lags implements the service Lags of the admin API.
package lags

import (
	"context"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/lag"
	"github.com/kcoord/kcoord/internal/lag/timeline"
)

// Backend provides the parts that the service shares with the other services. Its errors are gRPC statuses, except for
// those of Ranges.
type Backend interface {
	Node() (*coordinator.Node, error)
	// Overview sends group.Overview to the shards with from <= number < to.
	Overview(ctx context.Context, n *coordinator.Node, from, to int) ([]group.Response, error)
	// Lag returns the lag of kcoord's groups, or nil if ctx ends before there is any.
	Lag(context.Context, *coordinator.Node) *lag.Snapshot
	// AddOwners sets the owner, the move and the mirror's state of kcoord's groups.
	AddOwners(*adminpb.ListGroupsResponse)
	// BrokerGroups lists the broker's groups with their lag.
	BrokerGroups(context.Context) *adminpb.ListGroupsResponse
	// Offsets returns the committed offsets of a group. A group of the broker has none.
	Offsets(ctx context.Context, id string) ([]*adminpb.PartitionOffset, error)
	// Ranges and Lines are as in lag.Source.
	Ranges(ctx context.Context, topics []string) (lag.Ranges, error)
	Lines(context.Context, []timeline.Query) []*timeline.Line
	// Status converts an error of the Node.
	Status(error) error
}

// Server implements adminpb.LagsServer.
type Server struct {
	adminpb.UnimplementedLagsServer
	Backend Backend

	brokerGroups brokerGroups
}

// SetLag copies the lag of a group to its message.
func SetLag(l *adminpb.ListedGroup, g *lag.Group) {
	if records, isKnown := g.Lag(); isKnown {
		l.Lag = &records
	}
	if change, isKnown := g.Change(); isKnown {
		l.LagChange = &change
	}
	l.LagSeconds, l.UncommittedPartitions = g.Seconds(), int32(g.Uncommitted)
}
