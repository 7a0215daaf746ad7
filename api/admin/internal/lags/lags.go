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
	// Lag returns the lag of kcoord's groups and the watched ones, or nil if ctx ends before there is any.
	Lag(context.Context, *coordinator.Node) *lag.Snapshot
	// AddOwners sets the owner, the move and the mirror's state of kcoord's groups.
	AddOwners(*adminpb.ListGroupsResponse)
	// BrokerGroups lists the broker's groups with their members. Those that the watcher does not know have their lag.
	BrokerGroups(context.Context) *BrokerList
	// Offsets returns the committed offsets of a group, and -1 for the other partitions of its members. A group of the
	// broker has none without a watcher.
	Offsets(ctx context.Context, id string) ([]*adminpb.PartitionOffset, error)
	// Ranges and Lines are as in lag.Source.
	Ranges(ctx context.Context, topics []string) (lag.Ranges, error)
	Lines(context.Context, []timeline.Query) []*timeline.Line
	// HasAges reports whether the lag in seconds is turned on.
	HasAges() bool
	// Status converts an error of the Node.
	Status(error) error
}

// Server implements adminpb.LagsServer.
type Server struct {
	adminpb.UnimplementedLagsServer
	Backend Backend

	brokerGroups brokerGroups
}

// sumLag sets the lag of a group from that of its partitions, by the rules of package lag.
func sumLag(l *adminpb.ListedGroup, offsets []*adminpb.PartitionOffset, lacksEnds, hasAges bool) {
	var (
		lost         int64
		unknown      int32
		isAgeUnknown bool
	)
	for _, o := range offsets {
		switch {
		case o.Lag != nil:
			l.Lag, l.LagSeconds = new(l.GetLag()+max(o.GetLag(), 0)), new(max(l.GetLagSeconds(), o.GetLagSeconds()))
			lost += o.GetLostRecords()
			isAgeUnknown = isAgeUnknown || o.LagSeconds == nil
			if o.LagSeconds == nil && hasAges || o.GetLag() < 0 {
				unknown++
			}
		case o.EndOffset == nil && lacksEnds && !o.GetUnsubscribed():
			unknown++
		case o.GetEndOffset() > o.GetStartOffset() && !o.GetUnsubscribed():
			l.UncommittedPartitions++
		}
	}
	if l.GetLagSeconds() == 0 && (isAgeUnknown || unknown+l.UncommittedPartitions > 0) {
		l.LagSeconds = nil
	}
	l.LostRecords, l.UnknownPartitions = IfAny(lost), IfAny(unknown)
}

// IfAny returns nil for 0.
func IfAny[N int32 | int64](n N) *N {
	if n == 0 {
		return nil
	}
	return &n
}
