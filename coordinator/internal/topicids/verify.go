package topicids

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/coordinator/shard"
)

// verifier is an optional method of coordinator.Topics.
type verifier interface {
	Verify(ctx context.Context, names []string) error
}

// brokerWait is how long Verify waits for the brokers. A slow broker should only slow a fetch, because some libraries retry an
// error for less than a second. But heartbeats wait behind the request, and a session may be as short as 6 s.
const brokerWait = 2500 * time.Millisecond

// From these versions on, the client names the topic id of a commit itself.
const firstCommitByID, firstTxnCommitByID = 10, 6

// Verify is like Await, but also notices a topic that was created again since the latest refresh. It gives a request by
// name the new id. It asks the brokers only for group.Machine.TopicsInDoubt.
func (c *Checker) Verify(req group.Request) error {
	topics, canVerify := c.o.Topics.(verifier)
	if !canVerify {
		return c.Await(req)
	}
	names, err := c.topicsInDoubt(req)
	if err != nil {
		return err
	}
	if len(names) == 0 {
		return c.Await(req)
	}
	ctx, cancel := context.WithTimeout(context.Background(), brokerWait)
	defer cancel()
	if err := topics.Verify(ctx, names); err != nil {
		return fmt.Errorf("%w: checking the ids of topics: %w", shard.ErrLoading, err)
	}
	if !c.updateIDs(req) {
		return errTopicReplaced
	}
	err = c.await(func() bool { return c.hasStoredTopics(req) && !slices.ContainsFunc(names, c.awaitsCheck) })
	if fetch, isFetch := req.(group.Fetch); isFetch && err == nil {
		return c.awaitEvidence(fetch, names)
	}
	return err
}

// awaitsCheck reports whether the offsets of a name are about to be removed or put back.
func (c *Checker) awaitsCheck(name string) bool {
	_, isReplaced := c.IDOfOffsets(name)
	return isReplaced || c.stored.isSetAside(name, c.o.Topics.ID(name))
}

// groupShard is the type behind shards.Group.
type groupShard = shard.Shard[group.Request, state.Record, group.Response, group.Effect]

func (c *Checker) topicsInDoubt(req group.Request) (names []string, err error) {
	if !mayUseNames(req) {
		return nil, nil
	}
	id, _ := req.Entity()
	s := c.o.Shards.Of(id).(*groupShard) // a call through the interface would allocate twice for each commit
	_, err = s.LookAt(id, func(m shards.GroupMachine) { names = m.(*group.Machine).TopicsInDoubt(req) })
	return names, err
}

// mayUseNames reports whether a request reads or writes offsets without the client's own topic ids.
func mayUseNames(req group.Request) bool {
	switch r := req.(type) {
	case group.Commit:
		return r.Version < firstCommitByID
	case group.TxnCommit:
		return r.Version < firstTxnCommitByID
	case group.Fetch:
		return r.Topics == nil || !r.ByID
	case group.SetOffsets:
		return true
	}
	return false
}

// updateIDs puts the current topic ids into a request. It returns false if a partition of a commit no longer exists.
func (c *Checker) updateIDs(req group.Request) bool {
	switch r := req.(type) {
	case group.Fetch:
		for i := range r.Topics {
			c.updateID(r.Topics[i].Topic, &r.Topics[i].TopicID)
		}
	case group.Commit:
		for i := range r.Topics {
			t := &r.Topics[i]
			count, isNew := c.updateID(t.Topic, &t.TopicID)
			if isNew && slices.ContainsFunc(t.Partitions, func(p kmsg.OffsetCommitRequestTopicPartition) bool { return p.Partition >= count }) {
				return false
			}
		}
	case group.TxnCommit:
		for i := range r.Topics {
			t := &r.Topics[i]
			count, isNew := c.updateID(t.Topic, &t.TopicID)
			if isNew && slices.ContainsFunc(t.Partitions, func(p kmsg.TxnOffsetCommitRequestTopicPartition) bool { return p.Partition >= count }) {
				return false
			}
		}
	}
	return true
}

// updateID replaces an outdated id. Then it returns the number of partitions of the new topic, or 0 if there is none.
func (c *Checker) updateID(name string, id *[16]byte) (partitions int32, isNew bool) {
	current := c.o.Topics.ID(name)
	if *id == current || *id == [16]byte{} {
		return 0, false
	}
	*id = current
	if c.o.Catalog == nil || c.o.Catalog() == nil {
		return 0, true
	}
	topic, _ := c.o.Catalog().ByID(current)
	return topic.Partitions, true
}
