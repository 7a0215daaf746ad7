package coordinator

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/state"
)

// A topic can be deleted and created again while no coordinator runs, and many offset records have no topic id. So the
// node stores the id of each topic name. If the brokers show another id, the node deletes the old topic's offsets, and
// then stores the new id. Commits and fetches for the topic wait until then.

// Topics gives access to the topics of the cluster.
type Topics interface {
	// ClusterID returns the id of the cluster. It does not wait.
	ClusterID() string
	// ID returns the id of a topic, or zero if it is not known. It does not wait.
	ID(name string) [16]byte
	// AskID is like ID, but asks the brokers unless they are down. It fails if the context ends while the offsets of a
	// deleted topic of this name are being deleted.
	AskID(ctx context.Context, name string) ([16]byte, error)
	// IDs returns the ids of all topics by name. They may come from a broker that lags.
	IDs(ctx context.Context) (map[string][16]byte, error)
	// Confirm returns those of the topics whose id the brokers agree on.
	Confirm(ctx context.Context, ids map[string][16]byte) (map[string][16]byte, error)
}

const (
	topicWait    = time.Second // how long a request waits for a check of the topics
	topicBackoff = time.Second // the pause after a failed check

	deletionsInFlight = 128 // groups whose deletions of a topic's offsets can share a sync
)

var errTopicReplaced = fmt.Errorf("%w: the offsets of an earlier topic of the same name are not deleted yet", ErrLoading)

// topics holds the stored topic ids, and the state of their checks.
type topics struct {
	topicLog
	deleting sync.Mutex         // held from the decision to delete offsets until the new ids are stored
	checked  chan struct{}      // closed after the first check, or after topicWait
	requests chan chan struct{} // starts a check, which closes the received channel at its end
	loggedAt time.Time          // of the latest failed check
}

// openTopics reads the stored topic ids, and starts to compare them with the cluster's.
func (n *Node) openTopics() error {
	if n.o.Topics == nil {
		return nil
	}
	if err := n.topics.open(n.o.Backend); err != nil {
		return fmt.Errorf("reading the stored topic ids: %w", err)
	}
	n.topics.checked, n.topics.requests = make(chan struct{}), make(chan chan struct{})
	n.done.Go(func() { n.runTopicChecks(n.ctx) })
	return nil
}

// runTopicChecks checks the topics at the start, and whenever a request has another id than the stored one.
func (n *Node) runTopicChecks(ctx context.Context) {
	release := sync.OnceFunc(func() { close(n.topics.checked) })
	defer time.AfterFunc(topicWait, release).Stop()
	for {
		err := n.checkTopics(ctx)
		release()
		requests, retry := n.topics.requests, (<-chan time.Time)(nil)
		if err != nil {
			requests, retry = nil, time.After(topicBackoff)
		}
		select {
		case done := <-requests:
			release = sync.OnceFunc(func() { close(done) })
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

// checkTopics compares the stored ids with the cluster's.
func (n *Node) checkTopics(ctx context.Context) error {
	began := time.Now()
	ids, err := n.o.Topics.IDs(ctx)
	if err != nil {
		return err
	}
	cluster, replaced := n.o.Topics.ClusterID(), map[string][16]byte{}
	lacksIDs := !state.HasTopicIDs(n.Versions.Finalized().Writes())
	for name, id := range ids {
		if !n.topics.see(cluster, name, id) {
			replaced[name] = id
		} else if lacksIDs {
			n.topics.extend(name, began) // covers the offsets that an earlier release has accepted
		}
	}
	if len(replaced) == 0 {
		return nil
	}
	err = n.replaceTopics(ctx, replaced)
	if err != nil && ctx.Err() == nil && time.Since(n.topics.loggedAt) >= time.Minute {
		n.topics.loggedAt = time.Now()
		n.o.Log.Warn().Err(err).Strs("topics", slices.Sorted(maps.Keys(replaced))).
			Msg("topics have new ids, but their old offsets cannot be deleted yet; their consumers wait while kcoord tries again")
	}
	return err
}

// replaceTopics deletes the offsets that belong to the stored ids of topics, if the brokers agree on the new ids.
func (n *Node) replaceTopics(ctx context.Context, ids map[string][16]byte) error {
	n.topics.deleting.Lock()
	defer n.topics.deleting.Unlock()
	confirmed, err := n.o.Topics.Confirm(ctx, ids)
	if err != nil {
		return err
	}
	until := map[string]time.Time{}
	for name := range confirmed {
		stored, _ := n.topics.get(name)
		until[name] = time.UnixMilli(stored.until)
	}
	offsets, err := n.deleteTopicOffsets(confirmed, until)
	if offsets > 0 {
		n.o.Log.Info().Strs("topics", slices.Sorted(maps.Keys(confirmed))).Int("offsets", offsets).
			Msg("deleted the offsets of topics that were deleted and created again")
	}
	if err == nil && len(confirmed) < len(ids) {
		return fmt.Errorf("the brokers disagree about the ids of %d topics", len(ids)-len(confirmed))
	}
	return err
}

// DeleteTopicOffsets deletes the offsets of deleted topics in every group. For the argument
// topics, see group.DeleteTopicOffsets. It returns the number of deleted offsets once the deletions are durable.
func (n *Node) DeleteTopicOffsets(topics map[string][16]byte) (offsets int, err error) {
	n.topics.deleting.Lock()
	defer n.topics.deleting.Unlock()
	return n.deleteTopicOffsets(topics, nil)
}

// REQUIRES: topics.deleting held.
func (n *Node) deleteTopicOffsets(topics map[string][16]byte, until map[string]time.Time) (offsets int, err error) {
	// If the new id is already stored, the offsets belong to the new topic. An earlier leader may have seen it first.
	topics = maps.Clone(topics)
	maps.DeleteFunc(topics, func(name string, id [16]byte) bool {
		stored, ok := n.topics.get(name)
		return ok && stored.id == id
	})
	if len(topics) == 0 {
		return 0, nil
	}
	for _, s := range n.groups {
		ids, err := ask[[]string](s, group.Request(group.IDs{}))
		if err != nil {
			return offsets, err
		}
		for ids := range slices.Chunk(ids, deletionsInFlight) {
			deleted, err := await(func(reply func([]group.Response, error)) {
				gather(len(ids), reply, func(i int, reply func(group.Response, error)) {
					s.Do(group.DeleteTopicOffsets{Group: ids[i], Topics: topics, Until: until}, reply)
				})
			})
			if err != nil {
				return offsets, err
			}
			for _, d := range deleted {
				offsets += d.(group.DeletedOffsets).Offsets
			}
		}
	}
	if n.o.Topics == nil {
		return offsets, nil
	}
	return offsets, n.topics.replace(n.o.Topics.ClusterID(), topics)
}

// awaitTopics reports whether the stored offsets belong to the topics of a request. If not, it first waits for a check.
func (n *Node) awaitTopics(req group.Request) bool {
	if n.o.Topics == nil || n.hasStoredTopics(req) {
		return true
	}
	timeout, done := time.After(topicWait), make(chan struct{})
	select {
	case n.topics.requests <- done:
		select {
		case <-done:
		case <-timeout:
		}
	case <-timeout:
	case <-n.ctx.Done():
	}
	return n.hasStoredTopics(req)
}

func (n *Node) hasStoredTopics(req group.Request) bool {
	ok, deadline := true, time.Time{}
	isStored := func(name string, id [16]byte) bool { return n.isStoredTopic(name, id, &deadline) }
	switch r := req.(type) {
	case *group.CommitBy:
		return n.hasStoredTopics(r.Commit)
	case group.Commit:
		for i := range r.Topics {
			ok = ok && isStored(r.Topics[i].Topic, r.Topics[i].TopicID)
		}
	case group.TxnCommit:
		for i := range r.Topics {
			ok = ok && isStored(r.Topics[i].Topic, r.Topics[i].TopicID)
		}
	case group.SetOffsets:
		for i, c := range r.Changes {
			ok = ok && (i > 0 && c.Topic == r.Changes[i-1].Topic || isStored(c.Topic, [16]byte{}))
		}
	case group.Fetch:
		if r.Topics == nil {
			<-n.topics.checked
		}
		for i := range r.Topics {
			ok = ok && isStored(r.Topics[i].Topic, r.Topics[i].TopicID)
		}
	}
	return ok
}

// isStoredTopic returns false if a name has another stored id. The id is zero if the request has none. Offsets stay
// readable while the brokers are down.
func (n *Node) isStoredTopic(name string, id [16]byte, deadline *time.Time) bool {
	if id == ([16]byte{}) {
		var err error
		if id, err = n.findTopicID(name, deadline); id == ([16]byte{}) {
			return err == nil
		}
	}
	stored, _ := n.topics.get(name)
	return stored.isCurrent && stored.id == id || n.topics.see(n.o.Topics.ClusterID(), name, id)
}

// findTopicID asks the brokers only for names with a stored id, because a new topic may have just taken the name. The
// first question of a request sets the deadline for all of them.
func (n *Node) findTopicID(name string, deadline *time.Time) ([16]byte, error) {
	if _, isStored := n.topics.get(name); !isStored {
		return n.o.Topics.ID(name), nil
	}
	if deadline.IsZero() {
		*deadline = time.Now().Add(topicWait)
	}
	ctx, cancel := context.WithDeadline(context.Background(), *deadline)
	defer cancel()
	return n.o.Topics.AskID(ctx, name)
}
