package rig

import (
	"errors"
	"fmt"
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

// CreateTopic creates a topic for the rest of the test. It waits until all brokers know it and its leaders answer.
func (b *Broker) CreateTopic(topic string, partitions int32, replicas int16) {
	b.t.Helper()
	admin := kadm.NewClient(b.Direct.Franz(b.t))
	Retry(b.t, "the new topic "+topic, func() error {
		_, err := admin.CreateTopic(b.t.Context(), partitions, replicas, nil, topic)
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
	b.deleteAfterTest(topic)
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
