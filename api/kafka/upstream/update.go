package upstream

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
)

// parseTopics splits a Metadata response into the topics that exist and the names of those that do not. If a topic's error code
// leaves open whether it exists, parseTopics adds the topic to the argument unknown.
func parseTopics(resp *kmsg.MetadataResponse, unknown *unknownTopics) (found []*Topic, absent []string) {
	for i := range resp.Topics {
		rt := &resp.Topics[i]
		switch rt.ErrorCode {
		case kerr.UnknownTopicOrPartition.Code, kerr.InvalidTopicException.Code:
			if rt.Topic != nil {
				absent = append(absent, *rt.Topic)
			}
		case kerr.UnknownTopicID.Code:
		case disputedCode:
			unknown.add(rt.Topic, rt.TopicID, errDisputed)
		case 0, kerr.LeaderNotAvailable.Code:
			if rt.Topic != nil {
				found = append(found, &Topic{Name: *rt.Topic, ID: rt.TopicID, Partitions: countPartitions(rt)})
			}
		default:
			unknown.add(rt.Topic, rt.TopicID, fmt.Errorf("the broker returned an error for the topic: %w", kerr.ErrorForCode(rt.ErrorCode)))
		}
	}
	return found, absent
}

// countPartitions returns the number of partitions of a topic. It uses the highest partition number, because some
// partitions may be missing while a topic is being created.
func countPartitions(t *kmsg.MetadataResponseTopic) (n int32) {
	for i := range t.Partitions {
		n = max(n, t.Partitions[i].Partition+1)
	}
	return n
}

// update applies a Metadata response to the cached topics. It returns the topics that were recreated, which means that their name
// has a new id. It adds two kinds of topics to the argument unknown. The first are topics for which the response has an error.
// The second are new topics that stay hidden, because OnDeleted has not yet succeeded for a deleted topic of the same name.
func (t *Topics) update(resp *kmsg.MetadataResponse, unknown *unknownTopics) (replaced map[string][16]byte) {
	found, absent := parseTopics(resp, unknown)
	replaced = map[string][16]byte{}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, topic := range found {
		t.show(topic, replaced)
		if t.deleting[topic.Name] > 0 {
			unknown.addDeleting(topic.Name, topic.ID)
		}
	}
	for _, name := range absent {
		t.hide(name)
	}
	if t.down == nil { // a broker has answered, so Verify need not fail at once any more, even if it has timed out before
		t.verification.isSuspended = false
	}
	return replaced
}

// updateAll updates the view with a response about all topics. It returns the topics whose name has another id now, and
// those that may have been deleted.
func (t *Topics) updateAll(resp *kmsg.MetadataResponse, now time.Time, start refreshStart) (replaced map[string][16]byte, suspects []string) {
	found, _ := parseTopics(resp, &unknownTopics{})
	replaced = map[string][16]byte{}
	present := make(map[string]bool, len(resp.Topics)) // including topics with errors
	for i := range resp.Topics {
		if resp.Topics[i].Topic != nil {
			present[*resp.Topics[i].Topic] = true
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, topic := range found {
		t.show(topic, replaced)
	}
	for name := range t.byName {
		if !present[name] {
			t.hide(name)
		}
	}
	t.refreshed, t.stale = now, false
	t.changes.noteRefresh(start)
	clear(t.verification.askedAt)

	t.listing = listing{connection: t.connections, isEmpty: len(present) == 0, hasOffsetsTopic: present[txn.OffsetsTopic]}
	need := confirmAfter
	if t.listing.isEmpty {
		need = confirmAfterNoTopic
	}
	for name, m := range t.missing {
		switch {
		case present[name], t.listing.isIncomplete(m.lastSeen):
			m.responses = min(m.responses, 0)
		default:
			m.responses++
			if m.responses >= need {
				suspects = append(suspects, name)
			}
		}
	}
	slices.Sort(suspects)
	return replaced, suspects
}

// updateSuspects updates the view with a response about topics that may have been deleted. It returns the topics that now have a
// different id, and the topics that do not exist. All other suspects either still exist or are checked again later.
func (t *Topics) updateSuspects(resp *kmsg.MetadataResponse, suspects []string) (replaced, deleted map[string][16]byte) {
	var unknown unknownTopics
	found, absent := parseTopics(resp, &unknown)
	replaced, deleted = map[string][16]byte{}, map[string][16]byte{}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, topic := range found {
		t.show(topic, replaced)
	}
	for _, name := range suspects {
		if m := t.missing[name]; slices.Contains(absent, name) {
			if m != nil {
				t.changes.proven[name] = provenDeletion{m.topic, time.Now()}
			}
			delete(t.missing, name)
			t.noteDeleted(name)
			deleted[name] = [16]byte{}
		} else if m != nil {
			m.responses = 0
			if errors.Is(unknown.names[name], kerr.TopicAuthorizationFailed) {
				m.responses = -deniedPause
			}
		}
	}
	return replaced, deleted
}

// fromOtherCluster reports whether a response comes from another cluster than earlier ones.
func (t *Topics) fromOtherCluster(resp *kmsg.MetadataResponse) bool {
	return t.cluster != "" && resp.ClusterID != nil && *resp.ClusterID != t.cluster
}

// deletionReported is called after OnDeleted has succeeded. It allows the view to show new topics of these names again.
func (t *Topics) deletionReported(names []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, n := range names {
		if t.deleting[n]--; t.deleting[n] == 0 {
			delete(t.deleting, n)
		}
	}
}

// deletingAmong returns the topics in names that the view hides because they were deleted, and OnDeleted has not yet succeeded
// for them.
func (t *Topics) deletingAmong(names []string) (unknown unknownTopics) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, name := range names {
		if t.deleting[name] > 0 {
			unknown.addDeleting(name, [16]byte{})
		}
	}
	return unknown
}

// setUp records that a broker has answered a refresh.
func (t *Topics) setUp() (wasDown bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	wasDown = t.down != nil
	t.down, t.verification.isSuspended = nil, false
	return wasDown
}

// setDown stores the error of a failed refresh, and reports whether to log it. It returns true for the first error after a
// successful refresh, and for the first error about a wrong cluster or the login.
func (t *Topics) setDown(now time.Time, err error) (isNew bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now.Sub(t.refreshed) > t.b.o.MaxAge {
		t.stale = true
	}
	// Lookups distrust a cached topic that a client has changed, and rely on a refresh to update it. The refresh has failed, so
	// let them use all cached topics again, until the cache is older than MaxAge.
	t.changes.endDoubts()
	isNew = t.down == nil || errors.Is(err, ErrOtherCluster) && !errors.Is(t.down, ErrOtherCluster) ||
		isLoginError(err) && !isLoginError(t.down)
	t.down = err
	return isNew
}

// show adds a topic to the view, or updates it. If the topic's name had another id before, show adds the topic to the map
// replaced. The topic stays hidden until OnDeleted has succeeded for any deleted topic of the same name.
//
// REQUIRES: mu held.
func (t *Topics) show(topic *Topic, replaced map[string][16]byte) {
	isReplaced := t.hasOtherID(topic)
	delete(t.missing, topic.Name)
	if isReplaced {
		replaced[topic.Name] = topic.ID
		t.noteDeleted(topic.Name)
	}
	if t.deleting[topic.Name] > 0 {
		t.remove(topic.Name)
		return
	}
	if known := t.byName[topic.Name]; known != nil {
		if *known == *topic {
			return
		}
		topic.Name = known.Name
		delete(t.byID, known.ID)
	}
	delete(t.verification.askedAt, topic.Name)
	t.noteForCatalog(topic)
	t.byName[topic.Name] = topic
	if topic.ID != ([16]byte{}) {
		t.byID[topic.ID] = topic
	}
}

// hide removes a topic from the view because it may have been deleted.
//
// REQUIRES: mu held.
func (t *Topics) hide(name string) {
	if topic := t.remove(name); topic != nil {
		t.missing[name] = &missingTopic{topic: topic, since: time.Now(), lastSeen: t.listing}
	}
}

// REQUIRES: mu held.
func (t *Topics) remove(name string) *Topic {
	topic := t.byName[name]
	if topic != nil {
		delete(t.byName, name)
		delete(t.byID, topic.ID)
	}
	return topic
}
