package cluster

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// FindProducer asks a broker once whether its partitions remember a producer id. It returns an error code for each partition: 0,
// UNKNOWN_PRODUCER_ID or NOT_LEADER_OR_FOLLOWER. The result omits the partitions that it could not query.
func (c *Client) FindProducer(ctx context.Context, broker int32, id int64, partitions []entity.TopicPartition) map[entity.TopicPartition]int16 {
	req := kmsg.NewPtrDescribeProducersRequest()
	for _, t := range entity.ByTopic(partitions) {
		req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	resp, err := req.RequestWith(ctx, Broker(c, broker))
	if err != nil {
		return nil
	}
	codes := map[entity.TopicPartition]int16{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if code, isAnswered := producerCode(p, id); isAnswered {
				codes[entity.TopicPartition{Topic: t.Topic, Number: p.Partition}] = code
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
