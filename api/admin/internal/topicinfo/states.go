package topicinfo

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// RebalanceStates are the states of a group during a rebalance.
var RebalanceStates = []string{"PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling"}

// GroupStates returns the states of the broker's groups with members. If a broker does not answer, its groups are missing.
func (c *Client) GroupStates(ctx context.Context) map[string]string {
	states := map[string]string{}
	req := kmsg.NewPtrListGroupsRequest()
	req.StatesFilter = append([]string{"Stable", "NotReady"}, RebalanceStates...)
	for _, shard := range c.raw.RequestSharded(ctx, req) {
		if shard.Err != nil {
			continue
		}
		for _, g := range shard.Resp.(*kmsg.ListGroupsResponse).Groups {
			if slices.Contains(req.StatesFilter, g.GroupState) { // old brokers ignore the filter
				states[g.Group] = g.GroupState
			}
		}
	}
	return states
}
