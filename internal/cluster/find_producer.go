package cluster

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/entity"
)

// FindProducer asks the leaders of partitions once whether they remember a producer. Each code is 0, UNKNOWN_PRODUCER_ID or
// NOT_LEADER_OR_FOLLOWER. A partition is missing in the result if it cannot be asked.
func (c *Client) FindProducer(ctx context.Context, id int64, partitions []entity.TopicPartition) map[entity.TopicPartition]int16 {
	codes := map[entity.TopicPartition]int16{}
	for _, t := range entity.ByTopic(partitions) {
		topic, numbers := t.Topic, t.Partitions
		v, err := c.newestView(ctx, topic, numbers[0], lenient)
		if isNew := v.topic.ErrorCode == kerr.UnknownTopicOrPartition.Code; err != nil || (v.err() != nil && !isNew) {
			continue
		}
		byLeader := map[int32][]int32{}
		for _, n := range numbers {
			if leader := v.partition(n).Leader; leader >= 0 {
				byLeader[leader] = append(byLeader[leader], n)
			} else {
				codes[entity.TopicPartition{Topic: topic, Number: n}] = kerr.NotLeaderForPartition.Code
			}
		}
		for leader, led := range byLeader {
			req := kmsg.NewPtrDescribeProducersRequest()
			req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: topic, Partitions: led}}
			resp, err := req.RequestWith(ctx, Broker(c, leader))
			if err != nil || len(resp.Topics) != 1 {
				continue
			}
			for _, p := range resp.Topics[0].Partitions {
				if code, isAnswered := producerCode(p, id); isAnswered {
					codes[entity.TopicPartition{Topic: topic, Number: p.Partition}] = code
				}
			}
		}
	}
	return codes
}

func producerCode(p kmsg.DescribeProducersResponseTopicPartition, id int64) (code int16, isAnswered bool) {
	switch {
	case p.ErrorCode == kerr.NotLeaderForPartition.Code, p.ErrorCode == kerr.UnknownTopicOrPartition.Code:
		return kerr.NotLeaderForPartition.Code, true
	case p.ErrorCode != 0:
		return 0, false
	case slices.ContainsFunc(p.ActiveProducers, func(a kmsg.DescribeProducersResponseTopicPartitionActiveProducer) bool { return a.ProducerID == id }):
		return 0, true
	}
	return kerr.UnknownProducerID.Code, true
}
