package topicids

import (
	"errors"
	"maps"
	"slices"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/room"
	"github.com/kcoord/kcoord/coordinator/internal/setaside"
)

var errPending = errors.New("an open transaction has offsets of these topics")

// putBack gives all groups their offsets of the topics that have returned. One broker's answer is enough, because it
// replaces no offset. If that broker lags, the topics vanish again.
func (c *Checker) putBack() error {
	c.changing.Lock()
	defer c.changing.Unlock()
	returned := map[setaside.Topic]bool{}
	var names []string
	for _, t := range c.stored.allSetAside() {
		if c.o.Topics.ID(t.Name) == t.ID && c.StoredID(t.Name) == t.ID {
			returned[t] = true
			names = append(names, t.Name)
		}
	}
	if len(returned) == 0 {
		return nil
	}
	slices.Sort(names)
	offsets, err := c.putBackInShards(returned)
	if offsets > 0 {
		c.o.Log.Warn().Strs("topics", names).Int("offsets", offsets).Msg("topics that seemed deleted have returned; their offsets are back")
	}
	if err != nil {
		c.rareLog.Warn().Err(err).Strs("topics", names).
			Msg("topics have returned, but their offsets cannot be put back yet; their consumers wait while kcoord tries again")
		return err
	}
	return c.stored.unmarkSetAside(slices.Collect(maps.Keys(returned)))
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
