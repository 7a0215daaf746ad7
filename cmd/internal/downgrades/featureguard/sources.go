package featureguard

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/downgrades/rollback"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/features"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/metadataversion"
)

// ownNode implements Versions and Coordinator.
type ownNode struct {
	*upgrade.Versions
	node *coordinator.Node
}

func (n ownNode) ConsumerGroups(ctx context.Context) (ids []string, err error) {
	req := group.Overview{List: group.List{Types: []string{"consumer"}}}
	shards, err := wait.Reply(ctx, func(reply func([]group.Response, error)) { n.node.EachGroup(req, reply) })
	if err != nil {
		return nil, err
	}
	for _, shard := range shards {
		for _, g := range shard.([]group.Listed) {
			ids = append(ids, g.ID)
		}
	}
	return ids, nil
}

func (n ownNode) IDsOfVersion2(ctx context.Context) ([]string, error) {
	return n.listIDs(ctx, txn.List{LongerThan: -1, OnlyVersion2: true})
}

func (n ownNode) IDsOfUnknownVersion(ctx context.Context) ([]string, error) {
	return n.listIDs(ctx, txn.List{LongerThan: -1, OnlyUnknownVersion: true})
}

func (n ownNode) listIDs(ctx context.Context, req txn.List) (ids []string, err error) {
	shards, err := wait.Reply(ctx, func(reply func([]txn.Response, error)) { n.node.EachTxn(req, reply) })
	if err != nil {
		return nil, err
	}
	for _, shard := range shards {
		for _, t := range shard.(*kmsg.ListTransactionsResponse).TransactionStates {
			ids = append(ids, t.TransactionalID)
		}
	}
	return ids, nil
}

// clusterBrokers implements Brokers.
type clusterBrokers struct{ *cluster.Client }

func (b clusterBrokers) Versions(ctx context.Context) (*kmsg.ApiVersionsResponse, error) {
	req := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: upstream.SoftwareName, ClientSoftwareVersion: "1"}
	versions, err := req.RequestWith(ctx, cluster.Broker(b, cluster.AnyBroker))
	if err != nil {
		return nil, err
	}
	return versions, kerr.ErrorForCode(versions.ErrorCode)
}

func (b clusterBrokers) Obstacles(ctx context.Context, from, to metadataversion.Target) ([]features.Obstacle, error) {
	return rollback.Obstacles(ctx, b.Client, from, to)
}
