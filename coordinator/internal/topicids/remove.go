package topicids

import (
	"maps"
	"time"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/room"
	"github.com/kcoord/kcoord/coordinator/internal/setaside"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
)

// DeleteOffsets implements coordinator.Node.DeleteTopicOffsets.
func (c *Checker) DeleteOffsets(topics map[string][16]byte) (offsets int, err error) {
	defer c.lock()()
	return c.removeOffsets(topics, nil)
}

// maxRemovalPause limits the pause between two attempts to finish a removal. Each of them searches all groups.
const maxRemovalPause = 30 * time.Second

// finishRemovals hides the remaining offsets of deleted topics. An earlier attempt can leave some offsets behind because of a
// transaction or a crash. Such a topic has a mark (see marks.go) and its id is still stored, but the brokers no longer list it.
func (c *Checker) finishRemovals() (wasIdle bool) {
	defer c.lock()()
	absent := map[string][16]byte{}
	for _, t := range c.stored.allSetAside() {
		if c.StoredID(t.Name) == t.ID && c.o.Topics.ID(t.Name) == [16]byte{} {
			absent[t.Name] = [16]byte{}
		}
	}
	if _, err := c.removeOffsets(absent, nil); err != nil {
		c.rareLog.Warn().Err(err).Msg("the last offsets of deleted topics cannot be deleted yet; trying again")
	}
	return len(absent) == 0
}

// removeOffsets hides the offsets of the given topics (see package setaside), and then stores the topics' new ids.
//
// REQUIRES: changing held.
func (c *Checker) removeOffsets(topics map[string][16]byte, until map[string]time.Time) (offsets int, err error) {
	req := setaside.Remove{Topics: map[string][16]byte{}, Until: until, OldIDs: map[string][16]byte{}}
	for name, id := range topics {
		stored, isStored := c.stored.get(name)
		if isStored && stored.id == id {
			continue // an earlier leader has already stored the new id, so the offsets belong to the new topic
		}
		req.Topics[name] = id
		if isStored {
			req.OldIDs[name] = stored.id
		}
	}
	if len(req.Topics) == 0 {
		return 0, nil
	}
	if err := room.CheckReserve(c.o.Space); err != nil {
		return 0, err
	}
	hasPending := false
	for _, s := range c.o.Shards {
		done, err := c.removeInShard(s, req)
		offsets += done.Offsets
		hasPending = hasPending || done.HasPending
		if err != nil {
			return offsets, err
		}
	}
	if c.o.Topics == nil {
		return offsets, nil
	}
	if hasPending { // some offsets remain, so keep the stored ids of absent topics; otherwise a new topic with the same name would inherit these offsets
		for name, newID := range req.Topics {
			if newID == [16]byte{} {
				c.stored.noteRemoved(name)
				delete(req.Topics, name)
			}
		}
	}
	return offsets, c.stored.replace(c.o.Topics.ClusterID(), req.Topics)
}

func (c *Checker) removeInShard(s shards.Group, req setaside.Remove) (done setaside.Result, _ error) {
	ids, err := groupsWith(s, req.Topics)
	if err != nil || len(ids) == 0 {
		return done, err
	}
	absent := maps.Clone(req.OldIDs)
	maps.DeleteFunc(absent, func(name string, id [16]byte) bool {
		isDecided := c.stored.isSetAside(name, id) // an earlier leader may have seen the topic's deletion, and already set its offsets aside
		return isDecided || req.Topics[name] != [16]byte{} || c.o.Topics.SawDeletion(id)
	})
	if err := c.stored.noteAbsences(absent); err != nil {
		return done, err
	}
	if err := c.stored.markSetAside(req.OldIDs); err != nil {
		return done, err
	}
	return askGroups(s, ids, func(id string) group.Request {
		req.Group = id
		return req
	})
}
