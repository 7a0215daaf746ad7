package server

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/features"
	"github.com/kcoord/kcoord/internal/wait"
)

// monitoredNode implements featureguard.Coordinator.
type monitoredNode struct {
	*upgrade.Versions
	node *coordinator.Node
}

func (n monitoredNode) ConsumerGroups(ctx context.Context) (ids []string, err error) {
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

func (n monitoredNode) IDsOfVersion2(ctx context.Context) ([]string, error) {
	return n.listIDs(ctx, txn.List{LongerThan: -1, OnlyVersion2: true})
}

func (n monitoredNode) IDsOfUnknownVersion(ctx context.Context) ([]string, error) {
	return n.listIDs(ctx, txn.List{LongerThan: -1, OnlyUnknownVersion: true})
}

func (n monitoredNode) listIDs(ctx context.Context, req txn.List) (ids []string, err error) {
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

// clusterFeatures returns the broker's latest ApiVersions response, or nil while the broker does not respond.
func (s *server) clusterFeatures() *kmsg.ApiVersionsResponse {
	if s.upstream.Down() != nil {
		return nil
	}
	return s.upstream.Versions()
}

// featureNeeds returns nil if this node cannot tell, for example because it is a follower.
func (n *nodes) featureNeeds() []features.Need {
	if monitor := n.monitor.Load(); monitor != nil {
		return monitor.Needs()
	}
	return nil
}

// featureMetrics collects the metric about the cluster's features.
type featureMetrics func() []features.Need

var descFeatureTooLow = desc("kcoord_cluster_feature_too_low",
	"Groups or transactional ids of kcoord that need a feature which is at level 0 in the cluster. It is 0 for a cluster below 4.0 that never had the feature. Absent on followers, and while kcoord cannot tell.", "feature")

// Describe implements prometheus.Collector.
func (featureMetrics) Describe(ch chan<- *prometheus.Desc) { ch <- descFeatureTooLow }

// Collect implements prometheus.Collector.
func (m featureMetrics) Collect(ch chan<- prometheus.Metric) {
	for _, need := range m() {
		ch <- prometheus.MustNewConstMetric(descFeatureTooLow, prometheus.GaugeValue, float64(need.Affected), need.Feature)
	}
}
