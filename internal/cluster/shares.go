package cluster

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// firstListByType is the first version of ListGroups that filters by type.
const firstListByType = 5

// ListShareGroups lists the share groups of all brokers. It returns ErrUnsupported if a broker is too old to filter by group
// type, because such a broker lists all groups instead.
func ListShareGroups(ctx context.Context, b Brokers) ([]*Group, error) {
	req := &kmsg.ListGroupsRequest{TypesFilter: []string{ShareGroup}}
	var all []*Group
	err := visitListed(ctx, b, req, func(g Group) {
		if g.GroupType == ShareGroup {
			all = append(all, new(g))
		}
	})
	if err == nil && req.Version < firstListByType {
		return nil, ErrUnsupported
	}
	return all, err
}

// AddShareOffsets sets Offsets, ShareLags and OffsetsErr of the share groups in a list. The offsets are their start offsets.
func AddShareOffsets(ctx context.Context, b Brokers, groups []*Group) {
	groups = slices.DeleteFunc(slices.Clone(groups), func(g *Group) bool { return g.GroupType != ShareGroup })
	for _, batch := range batches(groups) {
		req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
		for _, g := range batch {
			req.Groups = append(req.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: g.Group})
		}
		resp, err := req.RequestWith(ctx, coordinatorOfBatch(b, batch))
		for _, g := range batch {
			g.Offsets, g.ShareLags, g.OffsetsErr = nil, nil, err
			if err == nil {
				g.Offsets, g.ShareLags, g.OffsetsErr = readShareOffsets(resp, g.Group)
			}
		}
	}
}

// readShareOffsets leaves out the partitions that no member has fetched yet, because they have no start offset. A partition with
// an error, for example one without a leader, gets the offset -1. The function returns that error only if no partition has an
// offset.
func readShareOffsets(resp *kmsg.DescribeShareGroupOffsetsResponse, id string) (offsets []Offset, lags map[entity.TopicPartition]int64, _ error) {
	i := slices.IndexFunc(resp.Groups, func(g kmsg.DescribeShareGroupOffsetsResponseGroup) bool { return g.GroupID == id })
	if i < 0 {
		return nil, nil, errNoAnswer
	}
	if err := kerr.ErrorForCode(resp.Groups[i].ErrorCode); err != nil {
		return nil, nil, err
	}
	lags = map[entity.TopicPartition]int64{}
	var failure error
	for _, t := range resp.Groups[i].Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				failure = partitionError(t.Topic, p.Partition, p.ErrorCode)
				offsets = append(offsets, Offset{Topic: t.Topic, Partition: p.Partition, LeaderEpoch: -1, Offset: -1})
			} else if p.StartOffset >= 0 {
				offsets = append(offsets, Offset{Topic: t.Topic, Partition: p.Partition, LeaderEpoch: p.LeaderEpoch, Offset: p.StartOffset})
				lags[entity.PartitionOf(t.Topic, p.Partition)] = p.Lag
			}
		}
	}
	if failure != nil && len(lags) == 0 {
		return nil, nil, failure
	}
	slices.SortFunc(offsets, ByPartition)
	return offsets, lags, nil
}
