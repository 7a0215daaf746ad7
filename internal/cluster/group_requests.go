package cluster

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/entity"
)

// members returns the descriptions of groups with the same coordinator. It leaves out groups of other types.
func members(ctx context.Context, b Brokers, groupType string, ids []string) (map[string]Description, error) {
	described, err := describe(ctx, b, groupType, ids)
	found := map[string]Description{}
	for _, d := range described {
		if d.exists() {
			found[d.id] = d
		}
	}
	return found, err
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
