package entity

import (
	"cmp"
	"regexp"
	"strconv"
)

// TopicPartition is a partition of a topic.
type TopicPartition struct {
	Topic  string
	Number int32
}

// PartitionOf returns a partition of a topic.
func PartitionOf(topic string, number int32) TopicPartition { return TopicPartition{topic, number} }

// Compare sorts by topic, and then by number.
func (p TopicPartition) Compare(o TopicPartition) int {
	return cmp.Or(cmp.Compare(p.Topic, o.Topic), cmp.Compare(p.Number, o.Number))
}

// String returns Kafka's form, such as orders-0.
func (p TopicPartition) String() string { return p.Topic + "-" + strconv.Itoa(int(p.Number)) }

// TopicPartitions are some partitions of a topic.
type TopicPartitions struct {
	Topic      string
	Partitions []int32
}

// ByTopic collects partitions by their topics, and keeps their order.
func ByTopic(partitions []TopicPartition) (topics []TopicPartitions) {
	indexes := map[string]int{}
	for _, p := range partitions {
		i, isKnown := indexes[p.Topic]
		if !isKnown {
			i = len(topics)
			indexes[p.Topic] = i
			topics = append(topics, TopicPartitions{Topic: p.Topic})
		}
		topics[i].Partitions = append(topics[i].Partitions, p.Number)
	}
	return topics
}

var topicName = regexp.MustCompile(`^[\w.-]{1,249}$`)

// IsTopicName reports whether Kafka allows a topic with this name.
func IsTopicName(name string) bool { return topicName.MatchString(name) && name != "." && name != ".." }
