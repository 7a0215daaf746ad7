package clustertest

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Log is a partition of __consumer_offsets. The test writes it, and it is independent of the broker's groups.
type Log struct {
	Start   int64 // retention has removed the earlier offsets
	Batches []Batch
	Epochs  []Epoch // in ascending order; without any, the broker cannot tell where an epoch ends
}

// Batch is an encoded record batch.
type Batch struct {
	Next  int64  // the offset after the batch
	Bytes []byte // nil if Fetch responses omit the batch
}

// Epoch is a leader epoch with its first offset.
type Epoch struct {
	Number int32
	Start  int64
}

// End returns the offset after the last batch.
func (l Log) End() int64 {
	if len(l.Batches) == 0 {
		return l.Start
	}
	return l.Batches[len(l.Batches)-1].Next
}

// endOf returns the log's latest leader epoch that is not above the requested one, and the end offset of that epoch. Both are -1
// if they are unknown.
func (l Log) endOf(asked int32) (epoch int32, end int64) {
	epoch = asked
	for i, e := range l.Epochs {
		switch {
		case e.Number > asked:
			return epoch, e.Start
		case e.Number == asked && i == len(l.Epochs)-1:
			return asked, l.End()
		}
		epoch = e.Number
	}
	return -1, -1
}

// leaderCode checks the leader epoch that a request expects. The epoch -1 accepts any leader.
func (b *Broker) leaderCode(key kmsg.Key, epoch int32) int16 {
	return cmp.Or(b.Refusals[key], codeIf(epoch > b.LeaderEpoch, kerr.UnknownLeaderEpoch), codeIf(0 <= epoch && epoch < b.LeaderEpoch, kerr.FencedLeaderEpoch))
}

func (b *Broker) listOffsets(req *kmsg.ListOffsetsRequest) kmsg.Response {
	const latest = -1
	t := kmsg.ListOffsetsResponseTopic{Topic: req.Topics[0].Topic}
	for _, asked := range req.Topics[0].Partitions {
		p := kmsg.ListOffsetsResponseTopicPartition{Partition: asked.Partition, ErrorCode: b.leaderCode(kmsg.ListOffsets, asked.CurrentLeaderEpoch)}
		p.Offset = b.Logs[p.Partition].Start
		if asked.Timestamp == latest {
			p.Offset = b.Logs[p.Partition].End()
		}
		t.Partitions = append(t.Partitions, p)
	}
	return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{t}}
}

func (b *Broker) offsetForLeaderEpoch(req *kmsg.OffsetForLeaderEpochRequest) kmsg.Response {
	t := kmsg.OffsetForLeaderEpochResponseTopic{Topic: req.Topics[0].Topic}
	for _, asked := range req.Topics[0].Partitions {
		p := kmsg.OffsetForLeaderEpochResponseTopicPartition{Partition: asked.Partition, ErrorCode: b.leaderCode(kmsg.OffsetForLeaderEpoch, asked.CurrentLeaderEpoch)}
		p.LeaderEpoch, p.EndOffset = b.Logs[p.Partition].endOf(asked.LeaderEpoch)
		t.Partitions = append(t.Partitions, p)
	}
	return &kmsg.OffsetForLeaderEpochResponse{Topics: []kmsg.OffsetForLeaderEpochResponseTopic{t}}
}

func (b *Broker) fetch(req *kmsg.FetchRequest) kmsg.Response {
	t, sent := kmsg.FetchResponseTopic{Topic: req.Topics[0].Topic, TopicID: req.Topics[0].TopicID}, 0
	for _, asked := range req.Topics[0].Partitions {
		log := b.Logs[asked.Partition]
		p := kmsg.FetchResponseTopicPartition{Partition: asked.Partition, LogStartOffset: log.Start, HighWatermark: log.End(), PreferredReadReplica: -1}
		p.ErrorCode = cmp.Or(b.leaderCode(kmsg.Fetch, asked.CurrentLeaderEpoch), codeIf(asked.FetchOffset < log.Start || asked.FetchOffset > log.End(), kerr.OffsetOutOfRange))
		for _, batch := range log.Batches {
			if p.ErrorCode == 0 && batch.Bytes != nil && batch.Next > asked.FetchOffset && (b.MaxBatches == 0 || sent < b.MaxBatches) {
				p.RecordBatches = append(p.RecordBatches, batch.Bytes...)
				sent++
			}
		}
		t.Partitions = append(t.Partitions, p)
	}
	b.SentBatches += sent
	return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{t}}
}
