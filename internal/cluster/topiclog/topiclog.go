// Package topiclog reads a topic of the brokers from its beginning, such as __consumer_offsets.
//
// [Topic.Tail] reads the next batches of many partitions from one broker. A [Reader] repeats the same read for one
// partition until it reaches the end, and holds one fetch in memory. Both read up to the high watermark, so they see every
// commit that the broker has acknowledged. They also return the records of open and aborted transactions, with their
// markers: the caller decides what they mean, as Kafka's coordinator does.
//
// After an election, both check that the new leader has the records that were read. Both wait while a quota throttles
// them. They do not follow the leader's advice to read from another replica, because that replica may lag.
package topiclog

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// PlainFetch is the last version of Fetch in which the leader cannot redirect the client to a preferred replica (KIP-392). This
// version also needs no topic id, which clusters with ZooKeeper may lack.
const PlainFetch = 10

// Brokers is the part of *cluster.Client that this package uses.
type Brokers interface {
	Topic(ctx context.Context, name string) (t kmsg.MetadataResponseTopic, live []int32, err error)
	Leader(ctx context.Context, topic string, partition int32, req kmsg.Request) (kmsg.Response, error)
}

// ErrDenied means that the account lacks a right.
var ErrDenied = errors.New("the account may not read the topic")

// Topic is a topic at the brokers.
type Topic struct {
	Partitions int // 0 if the brokers have not created the topic yet

	name    string
	brokers Brokers
	id      [16]byte
	leaders []Leader // by partition
}

// Open asks the brokers for a topic.
func Open(ctx context.Context, brokers Brokers, name string) (Topic, error) {
	t, _, err := brokers.Topic(ctx, name)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return Topic{}, nil
	}
	leaders := slices.Repeat([]Leader{{Node: -1}}, len(t.Partitions))
	for _, p := range t.Partitions {
		if 0 <= p.Partition && int(p.Partition) < len(leaders) {
			leaders[p.Partition] = Leader{p.Leader, p.LeaderEpoch}
		}
	}
	return Topic{len(t.Partitions), name, brokers, t.TopicID, leaders}, explain(name, err)
}

// Leader is the broker that leads a partition. Its Node is -1 if there is none.
type Leader struct{ Node, Epoch int32 }

// Leader returns the leader that a partition had when the topic was opened.
func (t Topic) Leader(partition int32) Leader { return t.leaders[partition] }

// ID returns the topic's id, or zero if the brokers have none.
func (t Topic) ID() [16]byte { return t.id }

func explain(topic string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return fmt.Errorf("%w %s: give it the right Read", ErrDenied, topic)
	}
	return fmt.Errorf("reading %s: %w", topic, err)
}
