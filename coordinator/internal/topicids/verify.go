package topicids

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/coordinator/shard"
)

// brokerWait is how long Verify waits for the brokers. A slow broker should only slow a fetch, because some libraries retry an
// error for less than a second. But heartbeats wait behind the request, and a session may be as short as 6 s.
const brokerWait = 2500 * time.Millisecond

// From these versions on, the client names the topic id of a commit itself.
const firstCommitByID, firstTxnCommitByID = 10, 6

// Verify is like Await, but also notices a topic that was created again since the latest refresh. It gives a request by
// name the new id. It asks the brokers only for group.Machine.TopicsInDoubt, and for the topics that a connection commits
// to a group for the first time. It fails if they do not answer.
func (c *Checker) Verify(req group.Request) error {
	req, connection := splitConnection(req)
	if c.o.Topics == nil || !mayUseNames(req) {
		return c.Await(req)
	}
	names, err := c.topicsInDoubt(req)
	if err != nil {
		return err
	}
	unverified := c.verified.missing(connection, req)
	for _, first := range unverified {
		names = append(names, first.topic)
	}
	if len(names) == 0 {
		return c.Await(req)
	}
	slices.Sort(names)
	if err := c.verifyNames(req, slices.Compact(names)); err != nil {
		return err
	}
	c.verified.add(unverified)
	return nil
}

func (c *Checker) verifyNames(req group.Request, names []string) error {
	ctx, cancel := context.WithTimeout(context.Background(), brokerWait)
	defer cancel()
	fetch, isFetch := req.(group.Fetch)
	if err := c.o.Topics.Verify(ctx, names); err != nil && !(isFetch && listsDespite(fetch, err)) {
		return fmt.Errorf("%w: checking the ids of topics: %w", shard.ErrLoading, err)
	}
	verified := c.currentIDs(names)
	if !c.updateIDs(req) {
		return errTopicReplaced
	}
	if err := c.await(func() bool { return c.hasStoredTopics(req) && !slices.ContainsFunc(names, c.awaitsCheck) }); err != nil {
		return err
	}
	isByName := isFetch && fetch.Topics != nil
	hasChanged := !slices.Equal(verified, c.currentIDs(names)) // a broker that lags may have answered during the wait
	if hasChanged || isByName && slices.ContainsFunc(names, c.isInDoubt) {
		return errInDoubt
	}
	return nil
}

func (c *Checker) currentIDs(names []string) [][16]byte {
	ids := make([][16]byte, len(names))
	for i, name := range names {
		ids[i] = c.o.Topics.ID(name)
	}
	return ids
}

// listsDespite reports whether a request for all offsets goes on after a failed check. Operators need kcoord's own lists during
// an outage. Other tools must not wait forever because kcoord's account may not describe one of a group's topics.
func listsDespite(r group.Fetch, err error) bool {
	return r.Topics == nil && (r.Memory == nil || errors.Is(err, kerr.TopicAuthorizationFailed))
}

// splitConnection returns the number of a commit's connection, or 0. It turns a CommitBy into a Commit.
func splitConnection(req group.Request) (_ group.Request, connection uint64) {
	switch r := req.(type) {
	case *group.CommitBy:
		return r.Commit, r.Sender.Connection
	case group.TxnCommit:
		return req, r.Connection
	}
	return req, 0
}

// awaitsCheck reports whether the offsets of a name are about to be removed or put back.
func (c *Checker) awaitsCheck(name string) bool {
	_, isReplaced := c.IDOfOffsets(name)
	return isReplaced || c.stored.isSetAside(name, c.o.Topics.ID(name))
}

// groupShard is the type behind shards.Group.
type groupShard = shard.Shard[group.Request, state.Record, group.Response, group.Effect]

func (c *Checker) topicsInDoubt(req group.Request) (names []string, err error) {
	id, _ := req.Entity()
	s := c.o.Shards.Of(id).(*groupShard) // a call through the interface would allocate twice for each commit
	_, err = s.LookAt(id, func(m shards.GroupMachine) { names = m.(*group.Machine).TopicsInDoubt(req) })
	return names, err
}

// mayUseNames reports whether a request may read or write offsets by topic name, and not by topic id.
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
