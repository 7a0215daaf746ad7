package topicids

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/room"
	"github.com/kcoord/kcoord/coordinator/internal/setaside"
)

var errPending = errors.New("an open transaction has offsets of these topics")

// putBack restores the hidden offsets of topics that seemed deleted and have returned, in all groups. The brokers must agree that
// a topic is back, because one that lags can still show a deleted topic.
func (c *Checker) putBack(ctx context.Context) error {
	defer c.lock()()
	ids := map[string][16]byte{}
	for _, t := range c.stored.allSetAside() {
		if c.o.Topics.ID(t.Name) == t.ID && c.StoredID(t.Name) == t.ID {
			ids[t.Name] = t.ID
		}
	}
	if len(ids) == 0 {
		return nil
	}
	err := c.whereConfirmed(ctx, ids, func(confirmed map[string][16]byte) error {
		returned := map[setaside.Topic]bool{}
		for name, id := range confirmed {
			returned[setaside.Topic{Name: name, ID: id}] = true
		}
		offsets, err := c.putBackInShards(returned)
		if offsets > 0 {
			c.o.Log.Warn().Strs("topics", slices.Sorted(maps.Keys(confirmed))).Int("offsets", offsets).
				Msg("topics that seemed deleted have returned; their offsets are back")
		}
		if err != nil {
			return err
		}
		return c.stored.unmarkSetAside(slices.Collect(maps.Keys(returned)))
	})
	if err != nil && ctx.Err() == nil {
		c.rareLog.Warn().Err(err).Strs("topics", slices.Sorted(maps.Keys(ids))).
			Msg("topics have returned, but their offsets cannot be put back yet; their consumers wait while kcoord tries again")
	}
	return err
}

func (c *Checker) putBackInShards(returned map[setaside.Topic]bool) (offsets int, _ error) {
	if err := room.CheckReserve(c.o.Space); err != nil {
		return 0, err
	}
	for _, s := range c.o.Shards {
		byGroup, err := groupsWithSetAside(s, func(t setaside.Topic) bool { return returned[t] })
		if err != nil {
			return offsets, err
		}
		done, err := askGroups(s, slices.Sorted(maps.Keys(byGroup)), func(id string) group.Request {
			return setaside.PutBack{Group: id, Topics: byGroup[id]}
		})
		offsets += done.Offsets
		if done.HasPending {
			return offsets, errPending
		}
		if err != nil {
			return offsets, err
		}
	}
	return offsets, nil
}
