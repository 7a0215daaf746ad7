package topicids

import (
	"context"
	"maps"
	"slices"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/room"
	"github.com/kcoord/kcoord/coordinator/internal/setaside"
	"github.com/kcoord/kcoord/internal/wait"
)

// RunExpiry deletes the offsets that kcoord has kept for topics that seem deleted, once their retention time is over.
func (c *Checker) RunExpiry(ctx context.Context) {
	for wait.Sleep(ctx, setaside.ExpiryInterval) == nil {
		if err := c.expire(); err != nil && ctx.Err() == nil {
			c.o.Log.Warn().Err(err).Msg("the offsets of deleted topics could not expire; trying again in an hour")
		}
	}
}

func (c *Checker) expire() error {
	byShard, err := c.findSetAside()
	if err != nil {
		return err
	}
	for i, ids := range byShard {
		if _, err := askGroups(c.o.Shards[i], ids, func(id string) group.Request { return setaside.Expire{Group: id} }); err != nil {
			return err
		}
	}
	return nil
}

// findSetAside returns, for each shard, the groups that keep hidden offsets of topics that seem deleted. If no group keeps
// offsets of such a topic any more, it removes the topic's mark.
func (c *Checker) findSetAside() (byShard [][]string, _ error) {
	defer c.lock()()
	marked := c.stored.allSetAside()
	if len(marked) == 0 {
		return nil, nil
	}
	if err := room.CheckReserve(c.o.Space); err != nil {
		return nil, err
	}
	isUsed := map[setaside.Topic]bool{}
	for _, s := range c.o.Shards {
		byGroup, err := groupsWithSetAside(s, func(t setaside.Topic) bool {
			isUsed[t] = true
			return true
		})
		if err != nil {
			return nil, err
		}
		byShard = append(byShard, slices.Sorted(maps.Keys(byGroup)))
	}
	return byShard, c.stored.unmarkSetAside(slices.DeleteFunc(marked, func(t setaside.Topic) bool { return isUsed[t] }))
}
