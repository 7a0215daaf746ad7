// Package topiclog reads a topic of the brokers from its beginning, such as __consumer_offsets.
//
// A [Reader] holds one fetch in memory, whatever the size of its partition. It reads up to the high watermark, so it
// sees every commit that the broker has acknowledged. It also returns the records of open and aborted transactions,
// with their markers: the caller decides what they mean, as Kafka's coordinator does.
//
// A Reader follows elections. It fails if the new leader lacks records that it has already consumed.
//
// [Topic.Tail] is for callers that follow all partitions for a long time. It asks one broker for many of them at once.
package topiclog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	fetchBytes = 4 << 20 // the broker exceeds it only for a single batch
	attempts   = 50
	backoff    = 100 * time.Millisecond

	// LastFetchByName is the last version of Fetch that needs no topic id. Clusters with ZooKeeper may have none.
	LastFetchByName = 12
)

// Brokers is the part of *cluster.Client that this package uses.
type Brokers interface {
	Topic(ctx context.Context, name string) (t kmsg.MetadataResponseTopic, live []int32, err error)
	Leader(ctx context.Context, topic string, partition int32, req kmsg.Request) (kmsg.Response, error)
}

// Consume handles the bytes of a fetch from an offset. They may begin with earlier batches, and end within a batch. It
// returns the offset after the last batch that it has handled, also with an error.
type Consume func(batches []byte, from int64) (next int64, err error)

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

var errMissing = errors.New("the broker's response does not contain it")

func explain(topic string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return fmt.Errorf("%w %s: give it the right Read", ErrDenied, topic)
	}
	return fmt.Errorf("reading %s: %w", topic, err)
}
