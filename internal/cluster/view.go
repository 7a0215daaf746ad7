package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// view is one broker's answer about the live brokers, and about at most one topic.
type view struct {
	source  int32 // the broker that has answered; may be AnyBroker
	brokers []kmsg.MetadataResponseBroker
	topic   kmsg.MetadataResponseTopic
}

func (c *Client) viewAt(ctx context.Context, node int32, topic ...string) (view, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // nil would stand for all topics
	for _, name := range topic {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, Broker(c, node))
	if err != nil {
		return view{}, err
	}
	if len(resp.Topics) < len(topic) || len(resp.Brokers) == 0 {
		return view{}, errors.New("the broker's metadata is incomplete")
	}
	v := view{source: node, brokers: resp.Brokers}
	if len(topic) > 0 {
		v.topic = resp.Topics[0]
	}
	return v, nil
}

// newestView returns the view with the highest leader epochs. It asks the replicas of the given partition if
// possible, because a new leader is one of them.
func (c *Client) newestView(ctx context.Context, topic string, partition int32, r rigor) (view, error) {
	newest, err := c.viewAt(ctx, AnyBroker, topic)
	if err != nil || len(newest.brokers) == 1 || errors.Is(newest.err(), kerr.TopicAuthorizationFailed) {
		return newest, err
	}
	views, err := poll(ctx, c, newest.pollOrder(newest.partition(partition).Replicas), r, func(ctx context.Context, node int32) (view, error) {
		return c.viewAt(ctx, node, topic)
	})
	for _, v := range views {
		if a, b, none := v.topic.TopicID, newest.topic.TopicID, [16]byte{}; a != b && a != none && b != none {
			// The topic ids differ, so these are two different topics, whose leader epochs cannot be compared.
			return view{}, fmt.Errorf("the brokers differ about %s: %w", topic, kerr.InconsistentTopicID)
		}
		if v.progress() > newest.progress() {
			newest = v
		}
	}
	return newest, err
}

func (v view) err() error { return kerr.ErrorForCode(v.topic.ErrorCode) }

// progress returns a number that is higher for a newer view of a topic. The number is based on the sum of the leader epochs. That
// sum only grows, because all brokers apply the controller's changes in the same order, and no change lowers a leader epoch. A
// broker without the topic has the oldest view.
func (v view) progress() (sum int64) {
	if errors.Is(v.err(), kerr.UnknownTopicOrPartition) {
		return -1
	}
	for _, p := range v.topic.Partitions {
		sum += int64(p.LeaderEpoch) + 2 // add 2, so that a partition raises the sum even if an old broker reports the epoch -1
	}
	return sum
}

// deposes reports whether v proves that the other view is outdated. The proof is a partition for which v has a later leader
// epoch, while the broker that gave the other view still claims to lead it.
//
// If kcoord's account may not see the epochs, deposes checks instead whether that broker is missing from v's live brokers. The
// controller removes a broker from the live ones if it cannot reach that broker.
func (v view) deposes(other view) bool {
	if len(v.topic.Partitions) == 0 || len(other.topic.Partitions) == 0 {
		return !slices.Contains(v.live(), other.source)
	}
	return slices.ContainsFunc(other.topic.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool {
		return p.Leader == other.source && v.partition(p.Partition).LeaderEpoch > p.LeaderEpoch
	})
}

// partition returns a partition of the topic. A missing one has no leader.
func (v view) partition(n int32) kmsg.MetadataResponseTopicPartition {
	for _, p := range v.topic.Partitions {
		if p.Partition == n {
			return p
		}
	}
	return kmsg.MetadataResponseTopicPartition{Partition: n, Leader: -1}
}

func (v view) live() (ids []int32) {
	for _, b := range v.brokers {
		ids = append(ids, b.NodeID)
	}
	return ids
}

// pollOrder returns the live brokers in the order in which they are asked. The preferred brokers come first, and then one broker
// from each rack in turn. Mixing the racks matters, because a whole rack may lose contact with the controller and give only stale
// answers. The order is stable, so that few connections are needed.
func (v view) pollOrder(preferred []int32) []int32 {
	rank, inRack := map[int32]int{}, map[string]int{}
	for _, b := range slices.SortedFunc(slices.Values(v.brokers), func(a, b kmsg.MetadataResponseBroker) int { return cmp.Compare(a.NodeID, b.NodeID) }) {
		rack := *cmp.Or(b.Rack, new(""))
		inRack[rack]++
		if !slices.Contains(preferred, b.NodeID) {
			rank[b.NodeID] = inRack[rack]
		}
	}
	return slices.SortedFunc(slices.Values(v.live()), func(a, b int32) int { return cmp.Or(cmp.Compare(rank[a], rank[b]), cmp.Compare(a, b)) })
}
