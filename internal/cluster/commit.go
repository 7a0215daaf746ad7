package cluster

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// CommitOffsets commits offsets without a member, in one request. It returns the first error; the broker may have accepted the
// other offsets. It names the topics by id if all ids are known, and the broker allows that.
func CommitOffsets(ctx context.Context, b Brokers, group string, offsets []Offset, topicIDs map[string][16]byte) error {
	const lastWithNames, firstWithIDs = 9, 10
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version, req.Group = firstWithIDs, group
	names := map[[16]byte]string{}
	for i, o := range offsets {
		if i == 0 || o.Topic != offsets[i-1].Topic {
			id := topicIDs[o.Topic]
			if id == ([16]byte{}) {
				req.Version = lastWithNames
			}
			req.Topics, names[id] = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: o.Topic, TopicID: id}), o.Topic
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.OffsetCommitRequestTopicPartition{
			Partition: o.Partition, Offset: o.Offset, Timestamp: -1, LeaderEpoch: o.LeaderEpoch, Metadata: &o.Metadata,
		})
	}
	resp, err := req.RequestWith(ctx, CoordinatorOf(b, entity.Name{Kind: entity.Group, ID: group}))
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, partitionError(cmp.Or(t.Topic, names[t.TopicID]), p.Partition, p.ErrorCode))
		}
	}
	return err
}

// DeleteOffsets is like CommitOffsets, but deletes the offsets.
func DeleteOffsets(ctx context.Context, b Brokers, group string, offsets []Offset) error {
	req := &kmsg.OffsetDeleteRequest{Group: group}
	for i, o := range offsets {
		if i == 0 || o.Topic != offsets[i-1].Topic {
			req.Topics = append(req.Topics, kmsg.OffsetDeleteRequestTopic{Topic: o.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.OffsetDeleteRequestTopicPartition{Partition: o.Partition})
	}
	resp, err := req.RequestWith(ctx, CoordinatorOf(b, entity.Name{Kind: entity.Group, ID: group}))
	if err != nil {
		return err
	}
	err = kerr.ErrorForCode(resp.ErrorCode)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, partitionError(t.Topic, p.Partition, p.ErrorCode))
		}
	}
	return err
}

func partitionError(topic string, partition int32, code int16) error {
	if code == 0 {
		return nil
	}
	return fmt.Errorf("the offset of %s-%d: %w", topic, partition, kerr.ErrorForCode(code))
}

// DeleteGroup deletes a group and its offsets. It may repeat its request, so kerr.GroupIDNotFound can mean that the first
// attempt has deleted the group.
func DeleteGroup(ctx context.Context, b Brokers, group string) error {
	req := &kmsg.DeleteGroupsRequest{Groups: []string{group}}
	resp, err := req.RequestWith(ctx, CoordinatorOf(b, entity.Name{Kind: entity.Group, ID: group}))
	switch {
	case err != nil:
		return err
	case len(resp.Groups) != 1:
		return errNoAnswer
	}
	return kerr.ErrorForCode(resp.Groups[0].ErrorCode)
}
