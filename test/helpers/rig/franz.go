package rig

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Franz returns a franz-go client for the rest of the test. Records go to the partition that they name.
func (a Address) Franz(t T, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(string(a)), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(250 * time.Millisecond), kgo.FetchMaxWait(500 * time.Millisecond),
	}, options...)...)
	Check(t, err)
	t.Cleanup(client.Close)
	return client
}

// Seeds returns the addresses of all nodes, for clients.
func (c *Cluster) Seeds() (addresses []string) {
	for _, n := range c.Nodes {
		addresses = append(addresses, string(n.Address))
	}
	return addresses
}

// Franz returns a client with FranzOptions, whose transactions do not time out.
func (c *Cluster) Franz(t T, options ...kgo.Opt) *kgo.Client {
	return c.Nodes[0].Franz(t, slices.Concat(options, c.FranzOptions(), []kgo.Opt{kgo.TransactionTimeout(10 * time.Minute)})...)
}

// FranzOptions returns FranzRetries, and all nodes as seeds.
func (c *Cluster) FranzOptions() []kgo.Opt {
	return append(FranzRetries(), kgo.SeedBrokers(c.Seeds()...))
}

// FranzRetries let a client retry for a minute. All addresses in its metadata can belong to a stopped kcoord,
// and the default back-off could use up that time before the client returns to a running seed.
func FranzRetries() []kgo.Opt {
	return []kgo.Opt{
		kgo.Dialer(dialRetriably), kgo.AlwaysRetryEOF(), kgo.RetryTimeout(time.Minute), kgo.RequestRetries(600),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
	}
}

// dialRetriably reports a refused connection as a timeout. Otherwise franz-go gives up if it picks the same dead node
// twice in a row.
func dialRetriably(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if op, ok := errors.AsType[*net.OpError](err); ok && ctx.Err() == nil {
		op.Err = os.ErrDeadlineExceeded
	}
	return conn, err
}

// OnFirstBroker is a number of replicas. It puts the only replica of each partition on broker 1.
const OnFirstBroker = 0

// CreateTopic creates a topic for the rest of the test. It waits until all brokers know it and its leaders answer.
func (b *Broker) CreateTopic(topic string, partitions int32, replicas int16) {
	b.t.Helper()
	b.createTopic(topic, partitions, replicas)
	b.deleteAfterTest(topic)
}

// ReplaceTopic deletes a topic of CreateTopic, and creates it again.
func (b *Broker) ReplaceTopic(topic string, partitions int32, replicas int16) {
	b.t.Helper()
	b.delete(topic)
	b.createTopic(topic, partitions, replicas)
}

func (b *Broker) createTopic(topic string, partitions int32, replicas int16) {
	b.t.Helper()
	created := kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: partitions, ReplicationFactor: replicas}
	if replicas == OnFirstBroker {
		created.NumPartitions, created.ReplicationFactor = -1, -1
		for p := range partitions {
			created.ReplicaAssignment = append(created.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: []int32{1}})
		}
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, created)
	client := b.Direct.Franz(b.t)
	defer client.Close()
	admin := kadm.NewClient(client)
	Retry(b.t, "the new topic "+topic, func() error {
		resp, err := req.RequestWith(b.t.Context(), client)
		if err == nil {
			err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
		}
		if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return err
		}
		for _, member := range b.cluster {
			if err := member.Direct.findTopic(topic); err != nil {
				return err
			}
		}
		ends, err := admin.ListEndOffsets(b.t.Context(), topic)
		return errors.Join(err, ends.Error())
	})
}

func (a Address) findTopic(topic string) error {
	resp, err := Ask[*kmsg.MetadataResponse](a, &kmsg.MetadataRequest{Version: 4, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}})
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

// AwaitOffsets waits until a group's committed offsets add up to a sum. Pending offsets of transactions do not count.
func AwaitOffsets(t T, client *kgo.Client, group string, want int64) {
	t.Helper()
	Retry(t, "the offsets of group "+group, func() error {
		offsets, err := kadm.NewClient(client).FetchOffsets(t.Context(), group)
		var sum int64
		offsets.Each(func(o kadm.OffsetResponse) { sum += max(o.At, 0) })
		if err == nil && sum != want {
			return fmt.Errorf("they add up to %d, not %d", sum, want)
		}
		return err
	})
}
