package upstream

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A broker may lag behind the others. Then its response does not contain the newest topics, and it shows the old ids of
// topics that were deleted and created again. Both would look like a deletion. Even one address can lead to another broker at
// any time. So before offsets are deleted, the live brokers must agree.

var errDisputed = errors.New("the brokers disagree about the topic, so one of them lags")

// hasMoved reports whether the link is connected to another broker than the one that answered the last refresh.
func (b *Broker) hasMoved(l *link) bool {
	at := b.current.Load()
	return b.gateway() && at != nil && *at != l.addr
}

// moveToBetter asks a second broker about topics, because a broker that is cut off from the cluster still answers but never
// learns about new topics. In gateway mode, if the second broker knows more, moveToBetter switches the link to it and returns
// true. If the two brokers disagree in any other case, either one may lag. moveToBetter then adds the disputed topics to the
// argument unknown.
func (b *Broker) moveToBetter(ctx context.Context, l *link, names []string, ids [][16]byte, unknown *unknownTopics) bool {
	resp, err := b.second.topics(ctx, names, ids, l.addr)
	if err != nil {
		return false
	}
	if b.topics.fromOtherCluster(resp) {
		return false
	}
	if b.gateway() && (b.topics.hasNewTopics(resp) || len(b.topics.replacedIn(resp)) > 0 && !listsBroker(resp, l.addr)) {
		l.close()
		l.addr = b.second.addr
		return true
	}
	b.topics.addDifferences(resp, unknown)
	return false
}

// addDifferences compares a second broker's response with the cached topics. It records in the argument unknown the topics that
// this broker shows with a different id, or does not show at all.
func (t *Topics) addDifferences(resp *kmsg.MetadataResponse, unknown *unknownTopics) {
	for name := range t.replacedIn(resp) {
		unknown.add(&name, [16]byte{}, errDisputed)
	}
	_, absent := parseTopics(resp, &unknownTopics{})
	unknown.lacking = append(unknown.lacking, slices.DeleteFunc(absent, func(name string) bool { return t.Asked(name) == nil })...)
}

func listsBroker(resp *kmsg.MetadataResponse, addr string) bool {
	return slices.ContainsFunc(resp.Brokers, func(br kmsg.MetadataResponseBroker) bool { return hostPort(br.Host, br.Port) == addr })
}

// hasNewTopics reports whether a response contains topics or partitions that are not cached. It ignores topics that have just
// disappeared from the cache, because a broker that still shows them lags behind.
func (t *Topics) hasNewTopics(resp *kmsg.MetadataResponse) bool {
	found, _ := parseTopics(resp, &unknownTopics{})
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.ContainsFunc(found, func(topic *Topic) bool {
		known := t.byName[topic.Name]
		if known == nil {
			return t.missing[topic.Name] == nil && t.deleting[topic.Name] == 0
		}
		return known.ID == topic.ID && known.Partitions < topic.Partitions
	})
}

// neighbourWait limits how long kcoord waits for a second broker to confirm that topics are missing. It is short, because the
// topic lookups of clients wait in the meantime.
const neighbourWait = 500 * time.Millisecond

// absentAtNeighbour returns those of the missing topics that a second broker does not show either. One answer is enough, because
// the sidecars of the other brokers do the same check. If no other broker answers, it returns all the topics. It cannot insist on
// an answer, because even a live broker is unreachable while its sidecar is down.
func (b *Broker) absentAtNeighbour(ctx context.Context, brokers []kmsg.MetadataResponseBroker, names []string) []string {
	ctx, cancel := context.WithTimeout(ctx, neighbourWait)
	defer cancel()
	own, _ := b.Cluster()
	left := slices.Clone(names)
	for _, br := range brokers {
		if br.NodeID == own.NodeID {
			continue
		}
		l := b.linkTo(hostPort(br.Host, br.Port))
		resp, err := l.metadata(ctx, names, nil)
		l.close()
		if err == nil {
			found, _ := parseTopics(resp, &unknownTopics{})
			return slices.DeleteFunc(left, func(name string) bool {
				return slices.ContainsFunc(found, func(t *Topic) bool { return t.Name == name })
			})
		}
	}
	return left
}

// replacedIn finds the topics whose id in the response differs from the cached id. It maps their names to the ids in the
// response.
func (t *Topics) replacedIn(resp *kmsg.MetadataResponse) map[string][16]byte {
	found, _ := parseTopics(resp, &unknownTopics{})
	t.mu.RLock()
	defer t.mu.RUnlock()
	ids := map[string][16]byte{}
	for _, topic := range found {
		if t.hasOtherID(topic) {
			ids[topic.Name] = topic.ID
		}
	}
	return ids
}

// hasOtherID reports whether the cache has a topic with the same name as the argument, but a different id.
//
// REQUIRES: mu held.
func (t *Topics) hasOtherID(topic *Topic) bool {
	known := t.byName[topic.Name]
	if m := t.missing[topic.Name]; known == nil && m != nil {
		known = m.topic
	}
	return known != nil && known.ID != topic.ID && known.ID != ([16]byte{}) && topic.ID != ([16]byte{})
}
