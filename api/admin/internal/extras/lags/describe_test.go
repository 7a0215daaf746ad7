package lags

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// fixedLogs are brokers without open transactions.
type fixedLogs struct {
	Brokers
	ranges lag.Ranges
}

func (b fixedLogs) Ranges(context.Context, []string) (lag.Ranges, error) { return b.ranges, nil }

func (fixedLogs) StableOffsets(context.Context, map[entity.TopicPartition]int64) (map[entity.TopicPartition]int64, error) {
	return nil, nil
}

func logsWith(ranges lag.Ranges) *Logs {
	return &Logs{Brokers: fixedLogs{ranges: ranges}, HasAges: func() bool { return false }, AllAges: &timeline.Finder{}, SomeAges: &timeline.Finder{}}
}

// laterOffsets are the result of a second read.
type laterOffsets []cluster.Offset

func (o laterOffsets) AddOffsets(_ context.Context, g *inspect.Group) error {
	g.Offsets = o
	return nil
}

func (o laterOffsets) readAgain(_ context.Context, groups []*inspect.Group) ([]*inspect.Group, error) {
	g := *groups[0]
	g.Offsets = o
	return []*inspect.Group{&g}, nil
}

func TestTasksShowOnlyPartitionsThatExist(t *testing.T) {
	g := &inspect.Group{Type: cluster.StreamsGroup}
	g.Members = []cluster.Member{{Reads: entity.Member{Assigned: []entity.TopicPartitions{{Topic: "in", Partitions: []int32{0, 1}}}}}}
	s := &Service{Logs: logsWith(lag.Ranges{"in": {0: {}}})}
	if got := s.Describe(t.Context(), []*inspect.Group{g})[0].Partitions; len(got) != 1 || got[0].Number != 0 {
		t.Errorf("got %v, want only in-0", got)
	}
}

func TestPartitionsAddUpToTheSum(t *testing.T) {
	topics := []string{"a", "b", "c"}
	rapid.Check(t, func(t *rapid.T) {
		g, ranges := &inspect.Group{ID: "g"}, lag.Ranges{}
		for _, topic := range topics {
			ranges[topic] = map[int32]lag.Range{}
			for n := range rapid.Int32Range(0, 3).Draw(t, "partitions") {
				start := rapid.Int64Range(0, 4).Draw(t, "start")
				ranges[topic][n] = lag.Range{Start: start, End: rapid.Int64Range(start, 8).Draw(t, "end")}
			}
			for n := range rapid.Int32Range(0, 3).Draw(t, "offsets") {
				g.Offsets = append(g.Offsets, cluster.Offset{Topic: topic, Partition: n, Offset: rapid.Int64Range(0, 10).Draw(t, "offset")})
			}
		}
		for _, topic := range rapid.SliceOfN(rapid.SampledFrom(topics), 0, 2).Draw(t, "members") {
			assigned := entity.TopicPartitions{Topic: topic, Partitions: rapid.SliceOfN(rapid.Int32Range(0, 2), 0, 2).Draw(t, "assigned")}
			subscribed := rapid.SliceOfN(rapid.SampledFrom(topics), 0, 1).Draw(t, "subscribed")
			g.Members = append(g.Members, cluster.Member{Reads: entity.Member{Topics: subscribed, Assigned: []entity.TopicPartitions{assigned}}})
		}

		later := laterOffsets(slices.Clone(g.Offsets))
		for i := range later {
			later[i].Offset += rapid.Int64Range(0, 5).Draw(t, "progress")
		}

		s := &Service{Logs: logsWith(ranges)}
		want, _ := s.Logs.snapshotOf(t.Context(), []*inspect.Group{g}, lag.Rules{}, later.readAgain).Find(0, g.ID)
		details := s.describe(t.Context(), []*inspect.Group{g}, later)[0]
		var got lag.Group
		var unassigned int64
		for _, p := range details.Partitions {
			got.Add(p.Lag)
			unassigned += p.Unassigned()
			switch records := p.Records(); {
			case records == nil && p.hasUnread():
				got.Uncommitted++
			case records != nil && *records < 0:
				got.BeyondEnd++
			}
		}
		if unassigned != want.Unassigned() {
			t.Fatalf("the partitions have %d unassigned records, but the sum is %d", unassigned, want.Unassigned())
		}
		if fmt.Sprint(got.Lag()) != fmt.Sprint(want.Lag()) || details.Lost() != want.Lost() || got.Uncommitted != want.Uncommitted || got.BeyondEnd != want.BeyondEnd {
			t.Fatalf("the partitions add up to %+v, but the sum is %+v", got, want)
		}
	})
}
