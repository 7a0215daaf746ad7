package watcher

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// Brokers before Kafka 4.2 store no topic ids with offsets. They delete the offsets of a deleted topic, so a current offset
// belongs to the topic that exists now. kcoord's catalog of topics may be some seconds old, so the watcher asks the brokers for
// the topic id of a recent commit.

// topicFact is the brokers' answer about a topic.
type topicFact struct {
	id        [16]byte
	isMissing bool
	lacksLog  bool // __consumer_offsets is missing too
	isDenied  bool
	err       error     // a failure other than a missing or denied topic
	at        time.Time // when the answer arrived
}

func (w *Watcher) askTopic(ctx context.Context, name string) topicFact {
	ctx, cancel := context.WithTimeout(ctx, factTimeout)
	defer cancel()
	t, _, err := w.o.Brokers.Topic(ctx, name)
	fact := topicFact{id: t.TopicID, at: time.Now().Add(time.Millisecond)}
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		// Check whether __consumer_offsets is missing too, because a broker with ZooKeeper knows no topics just after its start.
		_, _, err := w.o.Brokers.Topic(ctx, entity.Topic(entity.Group))
		fact.isMissing, fact.lacksLog = true, errors.Is(err, kerr.UnknownTopicOrPartition)
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		fact.isDenied = true
	default:
		fact.err = err
	}
	return fact
}

// hiddenPause is how long the watcher waits before it asks again about a topic that the account is not allowed to describe. The
// pause is long, because brokers log each denial.
const hiddenPause = 10 * time.Minute

// askTopicUnlessHidden is like askTopic, but returns a recent denial again without asking. Any goroutine may call it.
func (w *Watcher) askTopicUnlessHidden(ctx context.Context, name string) topicFact {
	known, _ := w.hiddenTopics.Load(name)
	if fact, isHidden := known.(topicFact); isHidden && time.Since(fact.at) < hiddenPause {
		return fact
	}
	fact := w.askTopic(ctx, name)
	if fact.isDenied {
		w.hiddenTopics.Store(name, fact)
	} else {
		w.hiddenTopics.Delete(name)
	}
	return fact
}

// findTopic describes a topic. It asks the brokers again unless their last answer came after the given time.
func (s *session) findTopic(ctx context.Context, name string, at time.Time) topicFact {
	const mostTopics = 1 << 14
	fact := s.topicIDs[name]
	if !fact.at.After(at) {
		if s.topicIDs == nil || len(s.topicIDs) >= mostTopics {
			s.topicIDs = map[string]topicFact{}
		}
		fact = s.askTopic(ctx, name)
		s.topicIDs[name] = fact
	}
	return fact
}

// findTopicID returns a topic's id from an answer that is newer than the given time, or zero.
//
// REQUIRES: mu held. It releases the lock while it asks the brokers.
func (s *session) findTopicID(ctx context.Context, name string, at time.Time) (id [16]byte) {
	fact := s.topicIDs[name]
	listed, _ := s.o.Catalog().ByName(name)
	isHidden := fact.id == id && listed.ID == id && !fact.isMissing && fact.err == nil
	switch {
	case fact.at.After(at):
		return fact.id
	case isHidden && time.Since(fact.at) < hiddenPause, time.Since(s.topicFailedAt) < recent: // a hanging broker must not delay each commit
		return id
	}
	s.mu.Unlock()
	defer s.mu.Lock()
	if fact = s.findTopic(ctx, name, at); fact.err != nil && ctx.Err() == nil {
		s.topicFailedAt = time.Now()
	}
	return fact.id
}

// identifyTopics adds the topic ids to the offsets in st.entries, if st.isRecent is set. The argument at is when the watcher
// received these offsets. identifyTopics asks the brokers only if the group has no id for the topic, or if its id differs from
// the catalog's.
//
// REQUIRES: mu held. See findTopicID.
func (s *session) identifyTopics(ctx context.Context, st *step, at time.Time) {
	var none, id [16]byte
	var name string
	for i := range st.entries {
		e := &st.entries[i]
		if !st.isRecent || e.topicID != none {
			continue
		}
		if e.topic != name {
			name, id = e.topic, none
			if n, has := st.g.searchTopic(name); has {
				id = st.g.topics[n].id
			}
			if listed, _ := st.topics.ByName(name); id == none || restore.IsOtherTopic(id, listed.ID) {
				id = cmp.Or(s.findTopicID(ctx, name, at), id)
				st.g.identifiedAt = s.now
			}
		}
		e.topicID = id
	}
}

// removeRecreated deletes the offsets of topics that were created again between two polls. Otherwise the new offsets would look
// like a reset.
//
// REQUIRES: mu held. See findTopicID.
func (s *session) removeRecreated(ctx context.Context, st *step, polled []cluster.Offset, asked time.Time) {
	for _, p := range polled {
		t, o := st.g.find(p.Topic, p.Partition)
		if o == nil || p.Offset >= o.offset || !restore.IsOtherTopic(t.id, s.findTopicID(ctx, p.Topic, asked)) {
			continue
		}
		for _, old := range slices.Clone(t.offsets) {
			st.remove(p.Topic, old.partition)
		}
	}
}

// lacksID reports whether a group has no id for one of its topics, although the catalog has one.
func (s *session) lacksID(t topicOffsets) bool {
	if t.id != [16]byte{} {
		return false
	}
	listed, _ := s.o.Catalog().ByName(t.name)
	return listed.ID != t.id
}

func (s *session) lacksTopicIDs(g *group) bool { return slices.ContainsFunc(g.topics, s.lacksID) }

// addTopicIDs fills in the missing topic ids of a group that is up to date.
//
// REQUIRES: mu held. See findTopicID.
func (s *session) addTopicIDs(ctx context.Context, g *group) {
	for i, t := range g.topics {
		if !s.lacksID(t) {
			continue
		}
		if id := s.findTopicID(ctx, t.name, max(g.latest, s.now.add(-recent)).time()); id != t.id {
			g.topics[i].id, g.isDirty, g.identifiedAt = id, true, s.now
		}
	}
}

// learnTopicIDs fills in the topic ids of all groups once the session has caught up with the log. Records that were read before
// then get no id, because their topic may have been recreated before kcoord started. For a group without recent changes,
// learnTopicIDs takes the ids from the catalog, which is new enough for that group.
func (s *session) learnTopicIDs(ctx context.Context) {
	if s.hasCaughtUp || s.currentAt().IsZero() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now, s.hasCaughtUp = now(), true
	ctx, cancel := context.WithTimeout(ctx, factTimeout) // after the timeout, the periodic pass that stores the changed groups adds the remaining ids
	defer cancel()
	for _, shard := range s.groups {
		for _, g := range shard {
			if s.now.since(g.latest) >= recent {
				s.addListedIDs(g)
			} else if ctx.Err() == nil {
				s.addTopicIDs(ctx, g)
			}
		}
	}
}

func (s *session) addListedIDs(g *group) {
	for i, t := range g.topics {
		if s.lacksID(t) {
			listed, _ := s.o.Catalog().ByName(t.name)
			g.topics[i].id, g.isDirty, g.identifiedAt = listed.ID, true, s.now
		}
	}
}

// followCatalog marks all consumer groups as stale if the catalog of topics has changed, so that they work out again which member
// reads each partition. That depends on the catalog, because their assignments identify topics only by id.
func (s *session) followCatalog() {
	if s.catalog == s.o.Catalog() {
		return
	}
	s.catalog = s.o.Catalog()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, shard := range s.groups {
		for _, g := range shard {
			g.isStale = g.isStale || g.kind == consumerKind
		}
	}
}
