package topicinfo

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// RebalancingGroups returns the broker's groups that rebalance now. If a broker does not answer, its groups are missing.
func (c *Client) RebalancingGroups(ctx context.Context) (ids []string) {
	req := kmsg.NewPtrListGroupsRequest()
	req.StatesFilter = []string{"PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling"}
	for _, shard := range c.raw.RequestSharded(ctx, req) {
		if shard.Err != nil {
			continue
		}
		for _, g := range shard.Resp.(*kmsg.ListGroupsResponse).Groups {
			if slices.Contains(req.StatesFilter, g.GroupState) { // old brokers ignore the filter
				ids = append(ids, g.Group)
			}
		}
	}
	return ids
}
