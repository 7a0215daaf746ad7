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
// belongs to the topic that exists now. The catalog may be some seconds old, so a recent commit gets an id only from a new answer.

// topicFact is the brokers' answer about a topic.
type topicFact struct {
	id        [16]byte
	isMissing bool
	lacksLog  bool // __consumer_offsets is missing too
	isDenied  bool
	err       error     // any other failure
	at        time.Time // of the answer
}

func (w *Watcher) askTopic(ctx context.Context, name string) topicFact {
	ctx, cancel := context.WithTimeout(ctx, factTimeout)
	defer cancel()
	t, _, err := w.o.Brokers.Topic(ctx, name)
	fact := topicFact{id: t.TopicID, at: time.Now().Add(time.Millisecond)}
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		// A broker with ZooKeeper knows no topics just after its start.
		_, _, err := w.o.Brokers.Topic(ctx, entity.Topic(entity.Group))
		fact.isMissing, fact.lacksLog = true, errors.Is(err, kerr.UnknownTopicOrPartition)
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		fact.isDenied = true
	default:
		fact.err = err
	}
	return fact
}

// hiddenPause is the time between two questions about a topic that the account may not describe. Brokers log each denial.
const hiddenPause = 10 * time.Minute

// askTopicUnlessHidden is like askTopic, but repeats a recent denial. Any goroutine may call it.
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

// findTopicID returns the id that a topic has had after a time, or zero.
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

// identifyTopics adds the topic ids to the entries of a recent step, which the watcher has got at a time. It asks the brokers
// only if the group has no id for the topic, or another one than the catalog.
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

// lacksID reports whether the brokers show an id that a group's topic does not have.
func (s *session) lacksID(t topicOffsets) bool {
	if t.id != [16]byte{} {
		return false
	}
	listed, _ := s.o.Catalog().ByName(t.name)
	return listed.ID != t.id
}

func (s *session) lacksTopicIDs(g *group) bool { return slices.ContainsFunc(g.topics, s.lacksID) }

// addTopicIDs completes the ids of a group that is current.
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

// learnTopicIDs completes the ids of all groups when the session has caught up. Earlier records get no id, because their topic
// may have been created again before kcoord started. The catalog is new enough for a group without recent changes.
func (s *session) learnTopicIDs(ctx context.Context) {
	if s.hasCaughtUp || s.currentAt().IsZero() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now, s.hasCaughtUp = now(), true
	ctx, cancel := context.WithTimeout(ctx, factTimeout) // the rounds do the rest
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

// followCatalog lets consumer groups find their readers again after a change of the catalog. Their assignments have only ids.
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
