package topicids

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
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/coordinator/shard"
)

// These are the first versions of OffsetCommit and TxnOffsetCommit in which the client sends topic ids.
const firstCommitByID, firstTxnCommitByID = 10, 6

// Verify is like Await, but also notices a topic that was recreated since the latest metadata refresh. If the request identifies
// that topic by name, Verify puts the new topic id into the request.
//
// Verify asks the brokers about two kinds of topics: those that group.Machine.TopicsInDoubt returns, and those for which this
// connection commits the group's offsets for the first time. It fails if the brokers do not answer.
//
// A fetch of all offsets comes from a tool, but needs the question too. Tools commit what they have read, as in
// kafka-consumer-groups --shift-by. So a stale answer would give a new topic the offsets of the old one.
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
	fetch, isFetch := req.(group.Fetch)
	if err := c.askBrokers(names, fetch.Verified); err != nil && !(isFetch && listsDespite(fetch, err)) {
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
	hasChanged := !slices.Equal(verified, c.currentIDs(names)) // a lagging broker may have reported other ids during the wait
	if hasChanged || isByName && slices.ContainsFunc(names, c.isInDoubt) {
		return errInDoubt
	}
	return nil
}

// topicsAtOnce is the number of topics that the brokers must confirm in one call of Topics.Verify. Without a limit, a large
// request could time out at healthy brokers, and other requests would then take them for silent.
const topicsAtOnce = 300

// VerifyTogether asks the brokers about the topics of several fetches at once. Put the result into each fetch. It omits the
// topics of a failed question. Verify asks for those again, so one topic's error affects only the groups that have this topic.
func (c *Checker) VerifyTogether(fetches []group.Fetch) group.VerifiedTopics {
	if c.o.Topics == nil || len(fetches) < 2 {
		return nil
	}
	inDoubt := map[string]bool{}
	for _, fetch := range fetches {
		if req := group.Request(fetch); mayUseNames(req) {
			names, _ := c.topicsInDoubt(req) // Verify reports the error
			for _, name := range names {
				inDoubt[name] = true
			}
		}
	}
	verified := group.VerifiedTopics{}
	for names := range slices.Chunk(slices.Sorted(maps.Keys(inDoubt)), topicsAtOnce) {
		_ = c.askBrokers(names, verified)
	}
	return verified
}

// askBrokers brings the ids of topics up to date, and adds them to verified unless that is nil. It does not ask if all topics are
// in verified, and none has changed since.
func (c *Checker) askBrokers(names []string, verified group.VerifiedTopics) error {
	needsQuestion := func(name string) bool {
		id, isVerified := verified[name]
		return !isVerified || id != c.o.Topics.ID(name) || c.o.Topics.IsMissing(name)
	}
	if !slices.ContainsFunc(names, needsQuestion) {
		return nil
	}
	if err := c.o.Topics.Verify(context.Background(), names); err != nil || verified == nil {
		return err
	}
	for _, name := range names {
		verified[name] = c.o.Topics.ID(name)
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

// listsDespite reports whether kcoord serves a request for all offsets of a group, although it could not verify the group's
// topics. kcoord always serves its own requests, because operators need them during an outage. It serves other tools only if
// kcoord's account lacks the right to describe one of the topics. That error does not go away, so without this exception the
// tools would wait forever.
func listsDespite(r group.Fetch, err error) bool {
	return r.Topics == nil && (r.Memory == nil || errors.Is(err, kerr.TopicAuthorizationFailed))
}

// splitConnection returns a request and the number of the connection that sent it. The number is 0 unless the request is a
// CommitBy or a TxnCommit. A CommitBy is returned as its plain Commit.
func splitConnection(req group.Request) (_ group.Request, connection uint64) {
	switch r := req.(type) {
	case *group.CommitBy:
		return r.Commit, r.Sender.Connection
	case group.TxnCommit:
		return req, r.Connection
	}
	return req, 0
}

// awaitsCheck reports whether the groups' offsets of a topic are about to be removed because the topic was recreated, or to be
// put back because it has returned.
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

// updateIDs puts the current topic ids into a request. It returns false if the request commits an offset for a partition that no
// longer exists.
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

// updateID replaces an outdated topic id, and reports whether it did. If so, it also returns the number of partitions of the new
// topic, or 0 if there is no such topic.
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
