// Package topicids deletes the offsets of deleted topics.
//
// A topic can be deleted and created again while no coordinator runs, and many offset records have no topic id. So the
// node stores the id of each topic name. If the brokers show another id, the node deletes the old topic's offsets, and
// then stores the new id. Commits and fetches for the topic wait until then.
package topicids

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/coordinator/shard"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/storage"
)

// Topics is coordinator.Topics.
type Topics interface {
	ClusterID() string
	ID(name string) [16]byte
	AskID(ctx context.Context, name string) ([16]byte, error)
	IDs(ctx context.Context) (map[string][16]byte, error)
	Confirm(ctx context.Context, ids map[string][16]byte) (map[string][16]byte, error)
}

const (
	topicWait    = time.Second // how long a request waits for a check of the topics
	topicBackoff = time.Second // the pause after a failed check
)

var errTopicReplaced = fmt.Errorf("%w: the offsets of an earlier topic of the same name are not deleted yet", shard.ErrLoading)

// Options are the parts of the node that a Checker uses.
type Options struct {
	Topics   Topics // nil: no id is stored or checked
	Catalog  func() *group.Catalog
	Backend  storage.Backend
	Shards   shards.Groups
	Versions *upgrade.Versions
	Log      zerolog.Logger
}

// Checker holds the stored topic ids, and compares them with the cluster's. It is safe for concurrent use.
type Checker struct {
	o        Options
	stored   topicLog
	deleting sync.Mutex         // held from the decision to delete offsets until the new ids are stored
	checked  chan struct{}      // closed after the first check, or after topicWait
	requests chan chan struct{} // starts a check, which closes the received channel at its end
	stopped  chan struct{}      // closed when Run returns
	rareLog  zerolog.Logger     // writes one line a minute
}

// New returns a checker. It knows no ids before Open.
func New(o Options) *Checker {
	return &Checker{
		o: o, checked: make(chan struct{}), requests: make(chan chan struct{}), stopped: make(chan struct{}),
		rareLog: o.Log.Sample(&zerolog.BurstSampler{Burst: 1, Period: time.Minute}),
	}
}

// Open reads the stored ids.
func (c *Checker) Open() error {
	if c.o.Topics == nil {
		return nil
	}
	return c.stored.open(c.o.Backend)
}

// Codec returns a codec that reports the offsets without a topic id to the checker.
func (c *Checker) Codec(inner *state.Codec) machine.Codec[state.Record] {
	return topicCodec{inner, &c.stored}
}

// StoredID returns the stored id of a name, or zero.
func (c *Checker) StoredID(name string) [16]byte {
	t, _ := c.stored.get(name)
	return t.id
}

// IDOfOffsets returns the id of the topic to which the stored offsets of a name belong, or zero if that is unknown. The result
// isReplaced is true if that topic was deleted, so that its offsets are about to be deleted.
func (c *Checker) IDOfOffsets(name string) (id [16]byte, isReplaced bool) {
	if c.o.Topics == nil {
		return id, false
	}
	id = c.o.Topics.ID(name)
	if stored, isStored := c.stored.get(name); isStored && stored.cluster == c.o.Topics.ClusterID() {
		return stored.id, id != [16]byte{} && id != stored.id
	}
	return id, false
}

// Run checks the topics at the start, and whenever a request has another id than the stored one.
func (c *Checker) Run(ctx context.Context) {
	defer close(c.stopped)
	if c.o.Topics == nil {
		return
	}
	release := sync.OnceFunc(func() { close(c.checked) })
	defer time.AfterFunc(topicWait, release).Stop()
	for {
		err := c.checkTopics(ctx)
		release()
		requests, retry := c.requests, (<-chan time.Time)(nil)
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
func (c *Checker) checkTopics(ctx context.Context) error {
	began := time.Now()
	ids, err := c.o.Topics.IDs(ctx)
	if err != nil {
		return err
	}
	cluster, replaced := c.o.Topics.ClusterID(), map[string][16]byte{}
	lacksIDs := !state.HasTopicIDs(c.o.Versions.Finalized().Writes())
	for name, id := range ids {
		if !c.stored.see(cluster, name, id) {
			replaced[name] = id
		} else if lacksIDs {
			c.stored.extend(name, began) // covers the offsets that an earlier release has accepted
		}
	}
	if len(replaced) == 0 {
		return nil
	}
	err = c.replaceTopics(ctx, replaced)
	if err != nil && ctx.Err() == nil {
		c.rareLog.Warn().Err(err).Strs("topics", slices.Sorted(maps.Keys(replaced))).
			Msg("topics have new ids, but their old offsets cannot be deleted yet; their consumers wait while kcoord tries again")
	}
	return err
}

// replaceTopics deletes the offsets that belong to the stored ids of topics, if the brokers agree on the new ids.
func (c *Checker) replaceTopics(ctx context.Context, ids map[string][16]byte) error {
	c.deleting.Lock()
	defer c.deleting.Unlock()
	confirmed, err := c.o.Topics.Confirm(ctx, ids)
	if err != nil {
		return err
	}
	until := map[string]time.Time{}
	for name := range confirmed {
		stored, _ := c.stored.get(name)
		until[name] = time.UnixMilli(stored.until)
	}
	offsets, err := c.deleteTopicOffsets(confirmed, until)
	if offsets > 0 {
		c.o.Log.Info().Strs("topics", slices.Sorted(maps.Keys(confirmed))).Int("offsets", offsets).
			Msg("deleted the offsets of topics that were deleted and created again")
	}
	if err == nil && len(confirmed) < len(ids) {
		return fmt.Errorf("the brokers disagree about the ids of %d topics", len(ids)-len(confirmed))
	}
	return err
}

// DeleteOffsets implements coordinator.Node.DeleteTopicOffsets.
func (c *Checker) DeleteOffsets(topics map[string][16]byte) (offsets int, err error) {
	c.deleting.Lock()
	defer c.deleting.Unlock()
	return c.deleteTopicOffsets(topics, nil)
}

// REQUIRES: deleting held.
func (c *Checker) deleteTopicOffsets(topics map[string][16]byte, until map[string]time.Time) (offsets int, err error) {
	// If the new id is already stored, the offsets belong to the new topic. An earlier leader may have seen it first.
	topics = maps.Clone(topics)
	maps.DeleteFunc(topics, func(name string, id [16]byte) bool {
		stored, ok := c.stored.get(name)
		return ok && stored.id == id
	})
	if len(topics) == 0 {
		return 0, nil
	}
	for _, s := range c.o.Shards {
		ids, err := groupsWith(s, topics)
		if err != nil {
			return offsets, err
		}
		deleted, err := shards.AskEach(s, ids, func(id string) group.Request {
			return group.DeleteTopicOffsets{Group: id, Topics: topics, Until: until}
		})
		for _, d := range deleted {
			offsets += d.(group.DeletedOffsets).Offsets
		}
		if err != nil {
			return offsets, err
		}
	}
	if c.o.Topics == nil {
		return offsets, nil
	}
	return offsets, c.stored.replace(c.o.Topics.ClusterID(), topics)
}

// Await fails if the stored offsets belong to earlier topics than those of a request. It first waits for a check.
func (c *Checker) Await(req group.Request) error {
	return c.await(func() bool { return c.o.Topics == nil || c.hasStoredTopics(req) })
}

func (c *Checker) await(areStored func() bool) error {
	if areStored() {
		return nil
	}
	timeout, done := time.After(topicWait), make(chan struct{})
	select {
	case c.requests <- done:
		select {
		case <-done:
		case <-timeout:
		}
	case <-timeout:
	case <-c.stopped:
	}
	if !areStored() {
		return errTopicReplaced
	}
	return nil
}

func (c *Checker) hasStoredTopics(req group.Request) bool {
	ok, deadline := true, time.Time{}
	isStored := func(name string, id [16]byte) bool { return c.isStoredTopic(name, id, &deadline) }
	switch r := req.(type) {
	case group.Commit:
		for i := range r.Topics {
			ok = ok && isStored(r.Topics[i].Topic, r.Topics[i].TopicID)
		}
	case group.TxnCommit:
		for i := range r.Topics {
			ok = ok && isStored(r.Topics[i].Topic, r.Topics[i].TopicID)
		}
	case group.SetOffsets:
		for i, change := range r.Changes {
			ok = ok && (i > 0 && change.Topic == r.Changes[i-1].Topic || isStored(change.Topic, [16]byte{}))
		}
	case group.Fetch:
		if r.Topics == nil {
			<-c.checked
		}
		for i := range r.Topics {
			ok = ok && isStored(r.Topics[i].Topic, r.Topics[i].TopicID)
		}
	}
	return ok
}

// isStoredTopic returns false if a name has another stored id. The id is zero if the request has none. Offsets stay
// readable while the brokers are down.
func (c *Checker) isStoredTopic(name string, id [16]byte, deadline *time.Time) bool {
	if id == ([16]byte{}) {
		var err error
		if id, err = c.findTopicID(name, deadline); id == ([16]byte{}) {
			return err == nil
		}
	}
	stored, _ := c.stored.get(name)
	return stored.isCurrent && stored.id == id || c.stored.see(c.o.Topics.ClusterID(), name, id)
}

// findTopicID asks the brokers only for names with a stored id, because a new topic may have just taken the name. The
// first question of a request sets the deadline for all of them.
func (c *Checker) findTopicID(name string, deadline *time.Time) ([16]byte, error) {
	if _, isStored := c.stored.get(name); !isStored {
		return c.o.Topics.ID(name), nil
	}
	if deadline.IsZero() {
		*deadline = time.Now().Add(topicWait)
	}
	ctx, cancel := context.WithDeadline(context.Background(), *deadline)
	defer cancel()
	return c.o.Topics.AskID(ctx, name)
}
