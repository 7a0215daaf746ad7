package lags

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// Details has the current lag of a group in each of its partitions.
type Details struct {
	Partitions  []Partition
	EndsUnknown error // why the offset range of some partitions is unknown, or why a loss of records is unconfirmed

	Blocking        []*Blocking
	BlockingUnknown error // why Blocking may be incomplete
}

// Lost returns the number of records that were deleted before the group committed them.
func (d *Details) Lost() (records int64) {
	for _, p := range d.Partitions {
		records += p.Lost()
	}
	return records
}

// Describe returns the lag details of each group. The groups must already contain their offsets. Describe combines the requests
// to the brokers for all groups.
func (s *Service) Describe(ctx context.Context, groups []*inspect.Group) []Details {
	return s.describe(ctx, groups, s.Inspector)
}

func (s *Service) describe(ctx context.Context, groups []*inspect.Group, offsets OffsetReader) []Details {
	partitions := make([][]Partition, len(groups))
	subscriptions, subscribed := make([]lag.Subscription, len(groups)), map[string]bool{}
	for i, g := range groups {
		partitions[i], subscriptions[i] = PartitionsOf(g), g.Subscription()
		for _, topic := range subscriptions[i].Topics() {
			subscribed[topic] = true
		}
	}
	logs, err := s.Logs.measureWith(ctx, subscribed, partitions)
	all := make([]Details, len(groups))
	for i := range all {
		if groups[i].ShareProblem != nil {
			all[i].EndsUnknown = groups[i].ShareProblem
			continue
		}
		if groups[i].Type == cluster.StreamsGroup && err == nil { // a task's topics can differ in partition count, so drop assigned partitions that do not exist
			partitions[i] = slices.DeleteFunc(partitions[i], func(p Partition) bool { return !p.IsCommitted && p.Log == nil })
		}
		all[i].EndsUnknown = s.Logs.ConfirmLosses(ctx, offsets, groups[i], partitions[i])
		all[i].Partitions = appendOthers(partitions[i], &subscriptions[i], logs)
		lacksTopic := slices.ContainsFunc(subscriptions[i].Topics(), func(topic string) bool { return logs[topic] == nil })
		if lacksTopic || slices.ContainsFunc(partitions[i], func(p Partition) bool { return p.Log == nil }) {
			all[i].EndsUnknown = cmp.Or(err, all[i].EndsUnknown, shareFailure(partitions[i]))
		}
	}
	blockerFinder{s.Inspector, s.Logs}.addBlocking(ctx, all)
	return all
}

func shareFailure(partitions []Partition) error {
	for _, p := range partitions {
		if p.hasFailed() {
			return fmt.Errorf("the share group's coordinator has returned an error for %s-%d", p.Topic, p.Number)
		}
	}
	return nil
}

// appendOthers appends the partitions of the group's topics that have records but are not in the list yet.
func appendOthers(partitions []Partition, s *lag.Subscription, logs lag.Ranges) []Partition {
	has := make(map[entity.TopicPartition]bool, len(partitions))
	for _, p := range partitions {
		has[p.TopicPartition] = true
	}
	topics := readTopics(partitions)
	for _, topic := range s.Topics() {
		topics[topic] = true
	}
	for _, p := range withRecords(logs, topics) {
		if !has[p] {
			other := Uncommitted(p, new(logs[p.Topic][p.Number]))
			other.IsUnassigned = s.IsUnassigned(p)
			partitions = append(partitions, other)
		}
	}
	return partitions
}
