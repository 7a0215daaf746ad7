package cluster

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/entity"
)

// members returns the member ids of groups with the same coordinator. It leaves out groups of other types.
func members(ctx context.Context, b Brokers, groupType string, ids []string) (map[string][]string, error) {
	var req kmsg.Request
	switch groupType {
	case "consumer":
		req = &kmsg.ConsumerGroupDescribeRequest{Groups: ids}
	case "streams":
		req = &kmsg.StreamsGroupDescribeRequest{Groups: ids}
	case "share":
		req = &kmsg.ShareGroupDescribeRequest{GroupIDs: ids}
	default:
		req = &kmsg.DescribeGroupsRequest{Groups: ids}
	}
	resp, err := b.Coordinator(ctx, entity.Name{Kind: entity.Group, ID: ids[0]}, req)
	if err != nil && !errors.Is(err, ErrUnsupported) {
		return nil, err
	}
	found := map[string][]string{}
	switch resp := resp.(type) {
	case *kmsg.DescribeGroupsResponse:
		for _, g := range resp.Groups {
			add(found, g.Group, g.ErrorCode, g.State, g.Members, func(m kmsg.DescribeGroupsResponseGroupMember) string { return m.MemberID })
		}
	case *kmsg.ConsumerGroupDescribeResponse:
		for _, g := range resp.Groups {
			add(found, g.Group, g.ErrorCode, g.State, g.Members, func(m kmsg.ConsumerGroupDescribeResponseGroupMember) string { return m.MemberID })
		}
	case *kmsg.StreamsGroupDescribeResponse:
		for _, g := range resp.Groups {
			add(found, g.Group, g.ErrorCode, g.State, g.Members, func(m kmsg.StreamsGroupDescribeResponseGroupMember) string { return m.MemberID })
		}
	case *kmsg.ShareGroupDescribeResponse:
		for _, g := range resp.Groups {
			add(found, g.GroupID, g.ErrorCode, g.GroupState, g.Members, func(m kmsg.ShareGroupDescribeResponseGroupMember) string { return m.MemberID })
		}
	}
	return found, nil
}

// add stores the member ids of a group, if the broker has described it.
func add[M any](found map[string][]string, group string, code int16, state string, members []M, id func(M) string) {
	if code != 0 || state == "Dead" {
		return
	}
	found[group] = make([]string, len(members))
	for i, m := range members {
		found[group][i] = id(m)
	}
}

// offsets returns all offsets of groups with the same coordinator. Brokers before Kafka 3.0 only answer for the first.
func offsets(ctx context.Context, b Brokers, ids []string) (map[string]kmsg.OffsetFetchResponseGroup, error) {
	req := &kmsg.OffsetFetchRequest{Version: 9, Group: ids[0]} // the last version with the names of topics
	for _, id := range ids {
		req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: id, MemberEpoch: -1})
	}
	resp, err := req.RequestWith(ctx, CoordinatorOf(b, entity.Name{Kind: entity.Group, ID: ids[0]}))
	if err != nil {
		return nil, err
	}
	found := map[string]kmsg.OffsetFetchResponseGroup{}
	for _, g := range resp.Groups {
		found[g.Group] = g
	}
	if len(found) == 0 {
		found[ids[0]] = OnlyGroup(ids[0], resp)
	}
	return found, nil
}

// OnlyGroup converts an OffsetFetch response before version 8, which has one group, to the later form.
func OnlyGroup(group string, resp *kmsg.OffsetFetchResponse) kmsg.OffsetFetchResponseGroup {
	g := kmsg.OffsetFetchResponseGroup{Group: group, ErrorCode: resp.ErrorCode}
	for _, t := range resp.Topics {
		topic := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition(p))
		}
		g.Topics = append(g.Topics, topic)
	}
	return g
}
