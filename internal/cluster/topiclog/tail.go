package topiclog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
)

// Leader is the broker that leads a partition. Its Node is -1 if there is none.
type Leader struct{ Node, Epoch int32 }

// Leader returns the leader that a partition had when the topic was opened.
func (t Topic) Leader(partition int32) Leader { return t.leaders[partition] }

// ID returns the topic's id, or zero if the brokers have none.
func (t Topic) ID() [16]byte { return t.id }

// Position is the offset after a batch, with the batch's leader epoch. The epoch is -1 if it is unknown.
type Position struct {
	Offset int64
	Epoch  int32
}

// Part is one partition in a call of Tail.
type Part struct {
	Partition int32
	From      int64
	// Verify is the furthest position that the caller has read from another leader, or zero.
	Verify Position

	// Tail sets the other fields.
	Batches     []byte // they begin after From if the log does
	Start, End  int64  // the first offset, and the high watermark
	IsTruncated bool   // the leader lacks the caller's records from End on; there are no batches
	Err         error
}

// Tail reads the next batches of partitions that have the same leader. Earlier parts may use up the size of the response.
// Tail neither waits for records nor retries. After an error, open the topic again.
func (t Topic) Tail(ctx context.Context, s cluster.Sender, parts []*Part) {
	leader := cluster.Broker(s, t.leaders[parts[0].Partition].Node)
	step := func(ask func(context.Context, kmsg.Requestor, map[int32]*Part, []*Part) error, isWanted func(*Part) bool) {
		wanted := slices.DeleteFunc(slices.Clone(parts), func(p *Part) bool { return !isWanted(p) })
		if len(wanted) == 0 {
			return
		}
		unanswered := map[int32]*Part{}
		for _, p := range wanted {
			unanswered[p.Partition] = p
		}
		err := ask(ctx, leader, unanswered, wanted)
		for _, p := range unanswered {
			p.Err = cmp.Or(err, errMissing)
		}
	}
	isOutOfRange := func(p *Part) bool { return errors.Is(p.Err, kerr.OffsetOutOfRange) }
	step(t.verify, func(p *Part) bool { return p.Verify.Offset > 0 && p.Verify.Epoch >= 0 })
	step(t.fetchParts, func(p *Part) bool { return p.Err == nil && !p.IsTruncated })
	step(t.listStarts, isOutOfRange)
	step(t.fetchParts, func(p *Part) bool { return isOutOfRange(p) && p.From < p.Start })
	step(t.listEnds, isOutOfRange)
	for _, p := range parts {
		if p.Err != nil {
			p.Err = explain(t.name, fmt.Errorf("partition %d: %w", p.Partition, p.Err))
		}
	}
}

// take removes a part from those that lack an answer. It returns a spare one for a partition that was not asked for.
func take(unanswered map[int32]*Part, partition int32) *Part {
	defer delete(unanswered, partition)
	return cmp.Or(unanswered[partition], new(Part))
}

var errOldLeader = errors.New("its leader epoch is lower than before: check that upstream names the right brokers, and that they have their latest data; " +
	"if you have replaced the cluster, keep this data folder, and watch the new cluster with another one")

// verify asks how much the leader has of the earlier leaders' logs (KIP-320).
func (t Topic) verify(ctx context.Context, leader kmsg.Requestor, unanswered map[int32]*Part, parts []*Part) error {
	req, topic := kmsg.NewPtrOffsetForLeaderEpochRequest(), kmsg.OffsetForLeaderEpochRequestTopic{Topic: t.name}
	for _, p := range parts {
		topic.Partitions = append(topic.Partitions, kmsg.OffsetForLeaderEpochRequestTopicPartition{
			Partition: p.Partition, CurrentLeaderEpoch: t.leaders[p.Partition].Epoch, LeaderEpoch: p.Verify.Epoch,
		})
	}
	req.ReplicaID, req.Topics = -1, append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, leader)
	if err != nil {
		return err
	}
	for _, topic := range resp.Topics {
		for _, answer := range topic.Partitions {
			p := take(unanswered, answer.Partition)
			p.Err, p.End = kerr.ErrorForCode(answer.ErrorCode), answer.EndOffset
			if p.Err == nil && t.leaders[p.Partition].Epoch < p.Verify.Epoch {
				p.Err = errOldLeader
			}
			p.IsTruncated = p.Err == nil && 0 <= p.End && p.End < p.Verify.Offset // -1: the leader does not know
		}
	}
	return nil
}

func (t Topic) fetchParts(ctx context.Context, leader kmsg.Requestor, unanswered map[int32]*Part, parts []*Part) error {
	asked := make([]kmsg.FetchRequestTopicPartition, len(parts))
	for i, p := range parts {
		asked[i] = kmsg.NewFetchRequestTopicPartition()
		asked[i].Partition, asked[i].CurrentLeaderEpoch = p.Partition, t.leaders[p.Partition].Epoch
		asked[i].FetchOffset, asked[i].PartitionMaxBytes = max(p.From, p.Start), fetchBytes
	}
	resp, err := t.fetchRequest(asked...).RequestWith(ctx, leader)
	if err != nil {
		return err
	}
	if resp.ThrottleMillis > 0 && len(resp.Topics) == 0 {
		return errors.New("a quota of the broker throttles kcoord")
	}
	for _, topic := range resp.Topics {
		for _, answer := range topic.Partitions {
			p := take(unanswered, answer.Partition)
			p.Err, p.Batches, p.Start, p.End = kerr.ErrorForCode(answer.ErrorCode), answer.RecordBatches, max(answer.LogStartOffset, 0), answer.HighWatermark
		}
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

func (t Topic) listStarts(ctx context.Context, leader kmsg.Requestor, unanswered map[int32]*Part, parts []*Part) error {
	return t.listOffsets(ctx, leader, unanswered, parts, earliest, func(p *Part, start int64) { p.Start = start })
}

func (t Topic) listEnds(ctx context.Context, leader kmsg.Requestor, unanswered map[int32]*Part, parts []*Part) error {
	return t.listOffsets(ctx, leader, unanswered, parts, latest, func(p *Part, end int64) {
		if end < p.From {
			p.End, p.IsTruncated, p.Err = end, true, nil
		}
	})
}

func (t Topic) listOffsets(ctx context.Context, leader kmsg.Requestor, unanswered map[int32]*Part, parts []*Part, at int64, found func(*Part, int64)) error {
	req, topic := kmsg.NewPtrListOffsetsRequest(), kmsg.ListOffsetsRequestTopic{Topic: t.name}
	for _, p := range parts {
		asked := kmsg.NewListOffsetsRequestTopicPartition()
		asked.Partition, asked.CurrentLeaderEpoch, asked.Timestamp = p.Partition, t.leaders[p.Partition].Epoch, at
		topic.Partitions = append(topic.Partitions, asked)
	}
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, leader)
	if err != nil {
		return err
	}
	for _, topic := range resp.Topics {
		for _, answer := range topic.Partitions {
			if p := take(unanswered, answer.Partition); answer.ErrorCode != 0 {
				p.Err = kerr.ErrorForCode(answer.ErrorCode)
			} else {
				found(p, answer.Offset)
			}
		}
	}
	return nil
}
