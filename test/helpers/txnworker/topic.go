package txnworker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// patience limits the wait for the broker and for the last markers, even on an overloaded machine.
const patience = 90 * time.Second

// Topic is a topic, and the address of a broker that faults do not hit.
type Topic struct {
	Broker, Name string
	Partitions   int32
	Login        []kgo.Opt // for a secured broker
}

func (t Topic) connect(options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(slices.Concat(t.Login, options), kgo.SeedBrokers(t.Broker), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(250*time.Millisecond), kgo.UnknownTopicRetries(-1))...)
}

// Create creates the topic with a replica on each of the brokers 1 to n. Broker 1 leads partition 0.
func (t Topic) Create(ctx context.Context, n int32) error {
	client, err := t.connect()
	if err != nil {
		return err
	}
	defer client.Close()
	topic := kmsg.CreateTopicsRequestTopic{Topic: t.Name, NumPartitions: -1, ReplicationFactor: -1}
	for partition := range t.Partitions {
		assignment := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: partition}
		for i := range n {
			assignment.Replicas = append(assignment.Replicas, (partition+i)%n+1)
		}
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, assignment)
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	resp, err := client.SeedBrokers()[0].Request(ctx, req)
	if err != nil {
		return err
	}
	if err = kerr.ErrorForCode(resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode); errors.Is(err, kerr.TopicAlreadyExists) {
		return nil // an earlier attempt has lost its response
	}
	return err
}

func (t Topic) appendToAll(client *kgo.Client, value string) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var records []*kgo.Record
	for partition := range t.Partitions {
		records = append(records, &kgo.Record{Topic: t.Name, Partition: partition, Value: []byte(value)})
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("writing to topic %s: %w", t.Name, err)
	}
	return nil
}

// Feed appends a record to each partition at an interval, until ctx ends. It returns how often it did so.
func (t Topic) Feed(ctx context.Context, interval time.Duration) (count int64, err error) {
	client, err := t.connect()
	if err != nil {
		return 0, err
	}
	defer client.Close()
	for tick := time.Tick(interval); ctx.Err() == nil; <-tick {
		if err := t.appendToAll(client, "input"); err != nil {
			return count, err
		}
		count++
	}
	return count, nil
}

// ReadCommitted waits until the open transactions have ended, and returns the committed values of each partition. It
// appends a last record to each partition and reads up to it. A hanging transaction hides that record.
func (t Topic) ReadCommitted(ctx context.Context) ([][]string, error) {
	client, err := t.connect(kgo.ConsumeTopics(t.Name), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(500*time.Millisecond))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	const endPrefix = "end of read "
	end := endPrefix + rand.Text()
	if err := t.appendToAll(client, end); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	values := make([][]string, t.Partitions)
	for open := t.Partitions; open > 0; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, fmt.Errorf("a transaction may hang in %d partitions of topic %s: %w", open, t.Name, err)
		}
		for r := range fetches.RecordsAll() {
			if value := string(r.Value); value == end {
				open--
			} else if !strings.HasPrefix(value, endPrefix) {
				values[r.Partition] = append(values[r.Partition], value)
			}
		}
	}
	return values, nil
}

// repeatFrom is the format of the records of AllowRepeat.
const repeatFrom = "repeat-from:%d"

// AllowRepeat lets the next copy in each partition go back as far as an offset of the input. The workers must have stopped.
func (t Topic) AllowRepeat(from int64) error {
	client, err := t.connect()
	if err != nil {
		return err
	}
	defer client.Close()
	return t.appendToAll(client, fmt.Sprintf(repeatFrom, from))
}

// Check verifies that the topic has one copy of each input record, in order, and that no transaction hangs. It takes
// the end offset of each partition of the input. The workers must have stopped.
func (t Topic) Check(ctx context.Context, ends []int64) error {
	partitions, err := t.ReadCommitted(ctx)
	for partition, values := range partitions {
		err = errors.Join(err, checkCopies(int32(partition), values, ends[partition]))
	}
	return err
}

func checkCopies(partition int32, values []string, end int64) error {
	var lowest, next int64 // the range of offsets that the next copy may have
	var highest int64      // follows the highest offset that has a copy
	for i, value := range values {
		var p int32
		var offset int64
		if _, err := fmt.Sscanf(value, repeatFrom, &offset); err == nil {
			lowest, next = min(lowest, offset), highest
			continue
		}
		if _, err := fmt.Sscanf(value, "%d:%d:", &p, &offset); err != nil || p != partition || offset < lowest || offset > next {
			return fmt.Errorf("partition %d of the output: expected the copy of offset %d, but found %q after %q", partition, next, value, values[max(0, i-3):i])
		}
		next = offset + 1
		lowest, highest = next, max(highest, next)
	}
	if highest != end {
		return fmt.Errorf("partition %d of the output: copies of %d records instead of %d", partition, highest, end)
	}
	return nil
}
