// Package topicids removes the offsets of deleted topics, and puts them back if a topic returns. See package setaside.
//
// A topic can be deleted and created again while no coordinator runs, and many offset records have no topic id. So the
// node stores the id of each topic name. If the brokers show another id, the node deletes the old topic's offsets, and
// then stores the new id. Commits and fetches for the topic wait until then. They also wait while offsets are put back.
package topicids

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/internal/room"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/coordinator/shard"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
)

// Topics gives access to the topics of the cluster. A method can block only if it takes a context.
type Topics interface {
	// ClusterID returns the id of the cluster.
	ClusterID() string
	// ID returns the id of a topic, or zero if it is not known.
	ID(name string) [16]byte
	// AskID is like ID, but asks the brokers unless they are down. It fails if the context ends while kcoord is still deleting
	// the offsets of an earlier topic with this name.
	AskID(ctx context.Context, name string) ([16]byte, error)
	// IDs returns the ids of all topics by name. They may come from a broker that lags.
	IDs(ctx context.Context) (map[string][16]byte, error)
	// Verify brings the results of ID up to date. It fails if the brokers disagree, or do not answer within a few seconds.
	Verify(ctx context.Context, names []string) error
	// IsSilent reports whether the brokers are currently not answering. It returns at once.
	IsSilent() bool
	// Confirm returns the subset of the given topics whose ids the brokers agree on.
	Confirm(ctx context.Context, ids map[string][16]byte) (map[string][16]byte, error)
	// IsMissing reports whether the brokers have stopped listing a topic, but kcoord has not yet confirmed and reported its
	// deletion.
	IsMissing(name string) bool
	// Expect declares that a topic used to exist. If the brokers do not list it, the topic counts as missing (see IsMissing), so
	// that kcoord goes on to confirm and report its deletion.
	Expect(name string, id [16]byte)
	// SawDeletion reports whether a client has recently deleted a topic through kcoord.
	SawDeletion(id [16]byte) bool
}

const (
	topicWait    = time.Second // how long a request waits for a check of the topics
	topicBackoff = time.Second // the pause after a failed check
	catalogPoll  = time.Second // how often the checker looks for a new catalog
)

var errTopicReplaced = fmt.Errorf("%w: a topic was created again or has returned, and its offsets are not ready yet", shard.ErrLoading)

// Options are the parts of the node that a Checker uses.
type Options struct {
	Topics   Topics // nil: no id is stored or checked
	Catalog  func() *group.Catalog
	Backend  storage.Backend
	Shards   shards.Groups
	Versions *upgrade.Versions
	Space    *diskspace.Disk // may be nil
	Log      zerolog.Logger
}

// Checker holds the stored topic ids, and compares them with the cluster's. It is safe for concurrent use.
type Checker struct {
	o        Options
	stored   topicLog
	verified committers
	opened   time.Time
	checked  chan struct{}      // closed after the first check, or after topicWait
	requests chan chan struct{} // a channel sent here starts a check, and is closed when that check ends
	stopped  chan struct{}      // closed when Run returns
	rareLog  zerolog.Logger     // writes one line a minute

	// changing is a lock. It is held from the decision to remove offsets or to put them back, until the outcome is stored in the
	// topic log. It is a channel, because fake time in tests stands still while a goroutine waits for a mutex. That matters
	// because the lock's holder waits for the brokers.
	changing chan struct{}
}

func (c *Checker) lock() (unlock func()) {
	c.changing <- struct{}{}
	return func() { <-c.changing }
}

// New returns a checker. It knows no ids before Open.
func New(o Options) *Checker {
	return &Checker{
		o: o, verified: newCommitters(), opened: time.Now(), checked: make(chan struct{}), requests: make(chan chan struct{}), stopped: make(chan struct{}),
		changing: make(chan struct{}, 1), rareLog: o.Log.Sample(&zerolog.BurstSampler{Burst: 1, Period: time.Minute}),
	}
}

// Open reads the stored ids.
func (c *Checker) Open() error {
	if c.o.Topics == nil {
		return nil
	}
	return c.stored.open(c.o.Backend)
}

// Codec wraps a codec, so that the checker learns of each offset that is written without a topic id.
func (c *Checker) Codec(inner *state.Codec) machine.Codec[state.Record] {
	return topicCodec{inner, &c.stored}
}

// StoredID returns the topic id that is stored for a topic name, or zero.
func (c *Checker) StoredID(name string) [16]byte {
	t, _ := c.stored.get(name)
	return t.id
}

// LastID is like StoredID, but also knows the topics whose deletion this node has seen recently.
func (c *Checker) LastID(name string) [16]byte { return c.stored.lastID(name) }

// IDOfOffsets returns the id of the topic to which the offsets stored under a topic name belong, or zero if that is unknown. The
// result isReplaced is true if that topic was deleted, so that its offsets are about to be deleted.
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

// Run checks the topics at the start, after each change of the catalog, and whenever a request has to wait for a check.
func (c *Checker) Run(ctx context.Context) {
	defer close(c.stopped)
	if c.o.Topics == nil {
		return
	}
	release := sync.OnceFunc(func() { close(c.checked) })
	defer time.AfterFunc(topicWait, release).Stop()
	for ctx.Err() == nil {
		catalog := c.o.Catalog()
		err := errors.Join(c.checkTopics(ctx), c.putBack(ctx))
		release()
		if err != nil {
			_ = wait.Sleep(ctx, topicBackoff) // the loop ends with the context
		} else if done := c.awaitChange(ctx, catalog); done != nil {
			release = sync.OnceFunc(func() { close(done) })
		}
	}
}

// awaitChange waits until the topics need another check. If a client request has triggered the check, it returns the channel on
// which that request waits. While it waits, it regularly calls finishRemovals for the leftover offsets of deleted topics.
func (c *Checker) awaitChange(ctx context.Context, checked *group.Catalog) (done chan struct{}) {
	tick := time.NewTicker(catalogPoll)
	defer tick.Stop()
	pause := topicBackoff
	retry := time.After(pause)
	for {
		select {
		case <-retry:
			if c.finishRemovals() {
				pause = topicBackoff
			} else {
				pause = min(2*pause, maxRemovalPause)
			}
			retry = time.After(pause)
		case done = <-c.requests:
			return done
		case <-ctx.Done():
			return nil
		case <-tick.C:
			if c.o.Catalog() != checked && room.CheckReserve(c.o.Space) == nil {
				return nil
			}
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
		} else if stored, _ := c.stored.get(name); lacksIDs && stored.until < c.opened.UnixMilli() {
			c.stored.extend(name, began) // the id is unchanged, so it also covers the offsets that an earlier release of kcoord has accepted
		}
	}
	for _, name := range c.stored.namesExcept(ids) {
		c.expect(name)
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

// replaceTopics handles topics that were recreated with new ids. If the brokers agree on a new id, it deletes the offsets of the
// old topic.
func (c *Checker) replaceTopics(ctx context.Context, ids map[string][16]byte) error {
	defer c.lock()()
	return c.whereConfirmed(ctx, ids, func(confirmed map[string][16]byte) error {
		until := map[string]time.Time{}
		for name := range confirmed {
			stored, _ := c.stored.get(name)
			until[name] = time.UnixMilli(stored.until)
		}
		offsets, err := c.removeOffsets(confirmed, until)
		if offsets > 0 {
			c.o.Log.Info().Strs("topics", slices.Sorted(maps.Keys(confirmed))).Int("offsets", offsets).
				Msg("deleted the offsets of topics that were deleted and created again")
		}
		return err
	})
}

// whereConfirmed asks the brokers to confirm the given topic ids, and calls change with the ids on which they agree. Afterwards
// it returns an error if any id was not confirmed.
func (c *Checker) whereConfirmed(ctx context.Context, ids map[string][16]byte, change func(map[string][16]byte) error) error {
	confirmed, err := c.o.Topics.Confirm(ctx, ids)
	if err == nil && len(confirmed) > 0 {
		err = change(confirmed)
	}
	if err == nil && len(confirmed) < len(ids) {
		return fmt.Errorf("the brokers disagree about the ids of %d topics", len(ids)-len(confirmed))
	}
	return err
}

// Await checks that the offsets stored under a request's topic names do not belong to earlier topics of the same names. If they
// do, it asks the checker to compare the topic ids again, and waits up to topicWait. It fails if the mismatch remains.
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
			ok = ok && (change.TopicID == [16]byte{} || isStored(change.Topic, change.TopicID))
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

// isStoredTopic reports whether the offsets stored under a topic name can be used for the topic with the given id. They cannot if
// another id is stored for that name, or if they are hidden because the topic seemed deleted. The argument id is zero if the
// request has no topic id. isStoredTopic works even if the brokers are down.
func (c *Checker) isStoredTopic(name string, id [16]byte, deadline *time.Time) bool {
	if id == ([16]byte{}) {
		var err error
		if id, err = c.findTopicID(name, deadline); id == ([16]byte{}) {
			return err == nil
		}
	}
	if c.stored.isReady(name, id) {
		return true
	}
	return c.stored.see(c.o.Topics.ClusterID(), name, id) && !c.stored.isSetAside(name, id)
}

// findTopicID returns the current id of a topic. If kcoord is sure to have no offsets for the name, it returns the cached id.
// Otherwise it asks the brokers, because the topic may have just been recreated, and the offsets would then belong to the old
// topic. The first lookup of a request sets the deadline for all of its lookups.
func (c *Checker) findTopicID(name string, deadline *time.Time) ([16]byte, error) {
	if _, isStored := c.stored.get(name); !isStored && !c.stored.hasMarks(name) {
		return c.o.Topics.ID(name), nil
	}
	if deadline.IsZero() {
		*deadline = time.Now().Add(topicWait)
	}
	ctx, cancel := context.WithDeadline(context.Background(), *deadline)
	defer cancel()
	return c.o.Topics.AskID(ctx, name)
}
