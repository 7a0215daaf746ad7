// Package lags gathers the facts for the lag and the findings of groups. Package lag decides which partitions count and
// sums them, and package diagnosis judges the result. Their comments explain terms such as "late", "line" and "standing".
//
// The package provides four results:
//
//   - The lag of all groups. Source feeds the shared snapshot of a lag.Cache, and evidence.go adds the facts for findings.
//   - A survey. It is an overview of all groups, with one page of them and the worst few for each kind of finding.
//   - The details of some groups. Describe measures each of their partitions again, and finds the transactions that block them.
//   - A chart. It is the lag of one group over time, from the samples of its offsets and of its logs in the history.
//
// A watched group belongs to the broker, and kcoord's watcher has its offsets. The offsets of an unwatched group must be fetched
// from the broker.
package lags

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/internal/extras/accidents"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/api/admin/internal/topicinfo"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// Service answers the admin API's questions about lag. Its errors have a gRPC status.
type Service struct {
	Inspector *inspect.Inspector
	Logs      *Logs
	Cache     *lag.Cache

	brokerGroups brokerGroups
}

func (s *Service) node() (*coordinator.Node, error) {
	if n := s.Inspector.Node(); n != nil {
		return n, nil
	}
	return nil, status.Error(codes.Unavailable, "this server cannot scan its groups")
}

// Brokers has the methods of topicinfo.Client that this package needs.
type Brokers interface {
	Ranges(ctx context.Context, topics []string) (lag.Ranges, error)
	StableOffsets(ctx context.Context, ends map[entity.TopicPartition]int64) (map[entity.TopicPartition]int64, error)
	OpenTxns(context.Context, []entity.TopicPartitions) (map[topicinfo.OpenTxn]kadm.DescribedProducer, topicinfo.Coverage, error)
	DescribeTxns(ctx context.Context, ids ...string) (kadm.DescribedTransactions, error)
	RecordRetention(ctx context.Context, topics []string) map[string]lag.Setting
	OffsetRetention(context.Context) lag.Setting
	Bootstrap(context.Context) string
	GroupStates(context.Context) map[string]string
}

// Logs provides the facts about the partitions that groups read.
type Logs struct {
	Brokers
	HasAges   func() bool // false: the lag in seconds is turned off
	Accidents *accidents.Tracker

	// Each kind of caller has its own Finder, because a Finder keeps only the answers that its latest query needs.
	AllAges  *timeline.Finder // for all groups at once
	SomeAges *timeline.Finder // for single groups
	PastAges *timeline.Finder // for charts

	shares shareGroups
}
