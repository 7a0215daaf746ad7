package topiclog

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
)

// The special timestamps of ListOffsets.
const latest, earliest = -1, -2

var errMissing = errors.New("the broker's response does not contain it")

// read fetches the next batches of each part. An offset outside the log has two possible causes. If it is before the log's start,
// compaction has emptied the oldest segments, and read fetches from the start. If it is after the end, the log was truncated, and
// read sets IsTruncated.
func (t Topic) read(ctx context.Context, leader cluster.RequestorFunc, pacer *pacer, parts []*Part) {
	t.fetch(ctx, leader, pacer, parts)
	outside := filter(parts, func(p *Part) bool { return errors.Is(p.Err, kerr.OffsetOutOfRange) })
	for p, start := range t.listOffsets(ctx, leader, outside, earliest) {
		p.Start = start
	}
	beforeStart := filter(outside, func(p *Part) bool { return p.Err == nil && p.From < p.Start })
	afterEnd := filter(outside, func(p *Part) bool { return p.Err == nil && p.From >= p.Start })
	t.fetch(ctx, leader, pacer, beforeStart)
	for p, end := range t.listOffsets(ctx, leader, afterEnd, latest) {
		if end < p.From {
			p.End, p.IsTruncated = end, true
		} else {
			p.Err = kerr.OffsetOutOfRange
		}
	}
}

func (t Topic) fetch(ctx context.Context, leader cluster.RequestorFunc, pacer *pacer, parts []*Part) {
	if len(parts) == 0 {
		return
	}
	req, topic := kmsg.NewPtrFetchRequest(), kmsg.FetchRequestTopic{Topic: t.name, TopicID: t.id}
	for _, p := range parts {
		asked := kmsg.NewFetchRequestTopicPartition()
		asked.Partition, asked.CurrentLeaderEpoch = p.Partition, p.leaderEpoch
		asked.FetchOffset, asked.PartitionMaxBytes = max(p.From, p.Start), maxFetchBytes
		topic.Partitions = append(topic.Partitions, asked)
	}
	req.SessionEpoch, req.Topics = -1, append(req.Topics, topic)
	if t.id == [16]byte{} {
		req.Version = PlainFetch // for a cluster.Sender, this is the highest version to use
	}
	resp, err := pacer.fetch(ctx, leader, req)
	if err == nil && prefersReplica(resp) {
		req.Version = PlainFetch
		resp, err = pacer.fetch(ctx, leader, req)
	}
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	asked := markUnanswered(parts, err)
	if err != nil {
		return
	}
	for _, topic := range resp.Topics {
		for _, answer := range topic.Partitions {
			if p := asked[answer.Partition]; p != nil {
				p.Err, p.Batches = kerr.ErrorForCode(answer.ErrorCode), answer.RecordBatches
				p.Start, p.End = max(p.Start, answer.LogStartOffset), answer.HighWatermark
			}
		}
	}
}

// prefersReplica reports whether the leader has named another replica instead of sending a partition's records.
func prefersReplica(resp *kmsg.FetchResponse) bool {
	for _, topic := range resp.Topics {
		for _, answer := range topic.Partitions {
			if resp.Version > PlainFetch && answer.PreferredReadReplica >= 0 && len(answer.RecordBatches) == 0 {
				return true
			}
		}
	}
	return false
}

// verify asks whether the leader still has all records before the position in each Part.Verify (KIP-320). It sets Part.End to -1
// if the leader does not know.
func (t Topic) verify(ctx context.Context, leader cluster.RequestorFunc, parts []*Part) {
	if len(parts) == 0 {
		return
	}
	req, topic := kmsg.NewPtrOffsetForLeaderEpochRequest(), kmsg.OffsetForLeaderEpochRequestTopic{Topic: t.name}
	for _, p := range parts {
		topic.Partitions = append(topic.Partitions, kmsg.OffsetForLeaderEpochRequestTopicPartition{
			Partition: p.Partition, CurrentLeaderEpoch: p.leaderEpoch, LeaderEpoch: p.Verify.Epoch,
		})
	}
	req.ReplicaID, req.Topics = -1, append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, leader)
	asked := markUnanswered(parts, err)
	if err != nil {
		return
	}
	for _, topic := range resp.Topics {
		for _, answer := range topic.Partitions {
			if p := asked[answer.Partition]; p != nil {
				// If the leader has no record in the requested epoch, it answers with an earlier epoch. Then its log differs from
				// the one that was read, even if its log is longer (KIP-279).
				lacksEpoch := 0 <= answer.LeaderEpoch && answer.LeaderEpoch < p.Verify.Epoch
				p.Err, p.End = kerr.ErrorForCode(answer.ErrorCode), min(answer.EndOffset, p.Verify.Offset)
				p.IsTruncated = p.Err == nil && p.End >= 0 && (p.End < p.Verify.Offset || lacksEpoch)
			}
		}
	}
}

// listOffsets returns the offset of each part at a timestamp. If a part is missing from the result, its field Err says why.
func (t Topic) listOffsets(ctx context.Context, leader cluster.RequestorFunc, parts []*Part, timestamp int64) map[*Part]int64 {
	if len(parts) == 0 {
		return nil
	}
	req, topic := kmsg.NewPtrListOffsetsRequest(), kmsg.ListOffsetsRequestTopic{Topic: t.name}
	for _, p := range parts {
		asked := kmsg.NewListOffsetsRequestTopicPartition()
		asked.Partition, asked.CurrentLeaderEpoch, asked.Timestamp = p.Partition, p.leaderEpoch, timestamp
		topic.Partitions = append(topic.Partitions, asked)
	}
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, leader)
	asked := markUnanswered(parts, err)
	if err != nil {
		return nil
	}
	offsets := map[*Part]int64{}
	for _, topic := range resp.Topics {
		for _, answer := range topic.Partitions {
			if p := asked[answer.Partition]; p != nil {
				p.Err = kerr.ErrorForCode(answer.ErrorCode)
				if p.Err == nil {
					offsets[p] = answer.Offset
				}
			}
		}
	}
	return offsets
}

// markUnanswered sets the error of each part to err, or to errMissing if err is nil. It returns the parts by partition, so that
// the caller can replace the error of each partition that the response includes.
func markUnanswered(parts []*Part, err error) map[int32]*Part {
	byPartition := make(map[int32]*Part, len(parts))
	for _, p := range parts {
		p.Err = cmp.Or(err, errMissing)
		byPartition[p.Partition] = p
	}
	return byPartition
}

func filter(parts []*Part, isWanted func(*Part) bool) []*Part {
	return slices.DeleteFunc(slices.Clone(parts), func(p *Part) bool { return !isWanted(p) })
}
