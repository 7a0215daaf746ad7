package moves

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/internal/cluster"
)

// topicsPerProbe limits the number of topics in one request that tests the rights of kcoord's account.
const topicsPerProbe = 500

// topicsOf returns the sorted topics for which a group has offsets, or may commit some. For a consumer group, they include the
// topics that the broker has matched to its regular expressions, even those that kcoord cannot see.
func topicsOf(records *state.Group, taken group.Taken) []string {
	topics := map[string]bool{}
	records.EachPartition(func(topic string, _ int32) { topics[topic] = true })
	for _, mb := range taken.Members {
		var subscription kmsg.ConsumerMemberMetadata
		if taken.ProtocolType != "consumer" || len(mb.ProtocolMetadata) < 2 {
			continue
		}
		// Decode the subscription as version 0. All versions begin with its fields, and clients disagree about the fields that
		// follow.
		if subscription.ReadFrom(slices.Concat([]byte{0, 0}, mb.ProtocolMetadata[2:])) == nil {
			for _, topic := range subscription.Topics {
				topics[topic] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(topics))
}

// checkTopicRights fails unless kcoord's account has the right Read on all given topics. kcoord must see a topic to assign its
// partitions and to accept commits for it. It also needs the right to commit the offsets at the broker, when it copies them there
// or gives the group back.
func (m *Groups) checkTopicRights(ctx context.Context, id string, topics []string) error {
	for some := range slices.Chunk(topics, topicsPerProbe) {
		resp, err := cluster.ReadProbe(some).RequestWith(ctx, m.brokerOf(id))
		if errors.Is(err, cluster.ErrUnsupported) { // before Kafka 2.8
			return nil
		} else if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == kerr.TopicAuthorizationFailed.Code {
					return fmt.Errorf("kcoord's account lacks the right Read on the topic %q: run kcoord check, which shows how to grant it", t.Topic)
				}
				if err := check(p.ErrorCode, kerr.UnknownTopicOrPartition, kerr.InvalidTopicException); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// optionalRights returns text to append to a group's plan. It lists the rights that kcoord's account lacks, but that the group
// can run without.
func (m *Groups) optionalRights(ctx context.Context, rep Report, described cluster.Presence) (notes string) {
	denied := kerr.GroupAuthorizationFailed.Code
	if !described.Allows(kmsg.ACLOperationDelete) {
		probe := &kmsg.OffsetDeleteRequest{Group: rep.Name}
		if resp, err := probe.RequestWith(ctx, m.brokerOf(rep.Name)); err == nil && resp.ErrorCode == denied {
			notes += "; kcoord's account lacks Delete on the group, so the mirror cannot delete its offsets"
		}
	}
	if rep.Type != "consumer" {
		return notes
	}
	req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: rep.Name},
	}}
	resp, err := req.RequestWith(ctx, m.brokerOf(rep.Name))
	if err == nil && len(resp.Resources) > 0 && resp.Resources[0].ErrorCode == denied {
		notes += "; kcoord's account lacks DescribeConfigs on the group, so kcoord ignores the settings of the group"
	}
	return notes
}
