package cluster

import (
	"github.com/kcoord/kcoord/internal/entity"
)

// Offset is a group's offset for a partition.
type Offset struct {
	Topic                  string
	Partition, LeaderEpoch int32
	Offset                 int64
	Metadata               string
}

// TopicPartition returns the partition of the offset.
func (o Offset) TopicPartition() entity.TopicPartition {
	return entity.PartitionOf(o.Topic, o.Partition)
}

// ByPartition sorts offsets by topic, and then by partition.
func ByPartition(a, b Offset) int { return a.TopicPartition().Compare(b.TopicPartition()) }
