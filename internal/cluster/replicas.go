package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// BrokersOutOfSync returns the brokers that have a replica which is not in sync. It sees only the topics that the account
// may describe. A partition without a leader has no replica in sync, although Kafka keeps its last leader in that list.
func BrokersOutOfSync(ctx context.Context, broker kmsg.Requestor) ([]int32, error) {
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, broker)
	if err != nil {
		return nil, fmt.Errorf("asking the broker for the replicas: %w", err)
	}
	if len(resp.Brokers) == 0 {
		return nil, errors.New("the broker's metadata is incomplete")
	}
	found := map[int32]bool{}
	for _, t := range resp.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil && len(t.Partitions) == 0 {
			return nil, fmt.Errorf("the broker cannot describe a topic: %w", err)
		}
		for _, p := range t.Partitions {
			for _, id := range p.Replicas {
				if p.Leader < 0 || !slices.Contains(p.ISR, id) {
					found[id] = true
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(found)), nil
}
