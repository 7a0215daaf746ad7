package upstream

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A broker may lag behind the others. Then its response does not contain the newest topics, and it shows the old ids of
// topics that were deleted and created again. Both would look like a deletion. Even one address can lead to another broker at
// any time. So before offsets are deleted, the live brokers must agree.

var errDisputed = errors.New("the brokers disagree about the topic, so one of them lags")

// disputedCode replaces the error code of a topic whose new id the brokers do not confirm.
var disputedCode = kerr.InconsistentTopicID.Code

// hasMoved reports whether the link is connected to another broker than the one that answered the last refresh.
func (b *Broker) hasMoved(l *link) bool {
	at := b.current.Load()
	return b.gateway() && at != nil && *at != l.addr
}

// moveToBetter asks a second broker. If that one knows more about the topics, a gateway moves the link to it, and
// moveToBetter returns true. A broker that has lost the cluster still answers, but never learns about new topics. If the link
// stays, either broker may lag, so their differences are added to the argument unknown.
func (b *Broker) moveToBetter(ctx context.Context, l *link, names []string, ids [][16]byte, unknown *unknownTopics) bool {
	resp, err := b.second.topics(ctx, l.addr, names, ids)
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

// addDifferences adds the topics of the view that a second broker shows with another id, or not at all.
func (t *Topics) addDifferences(resp *kmsg.MetadataResponse, unknown *unknownTopics) {
	for name := range t.replacedIn(resp) {
		unknown.add(&name, [16]byte{}, errDisputed)
	}
	_, absent := parseTopics(resp, &unknownTopics{})
	unknown.lacking = slices.DeleteFunc(absent, func(name string) bool { return t.Asked(name) == nil })
}

func listsBroker(resp *kmsg.MetadataResponse, addr string) bool {
	return slices.ContainsFunc(resp.Brokers, func(br kmsg.MetadataResponseBroker) bool { return hostPort(br.Host, br.Port) == addr })
}

// hasNewTopics reports whether a response contains topics or partitions that the view does not have. It ignores topics
// that have just disappeared from the view: a broker that still shows them lags behind.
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

// confirmReplaced must see each response before the view does. If a name has a new id that the live brokers do not confirm,
// it gives the topic an error in the response, and the topic counts as missing. Other topics are not affected.
func (b *Broker) confirmReplaced(ctx context.Context, l *link, resp *kmsg.MetadataResponse) {
	replaced := b.topics.replacedIn(resp)
	if len(replaced) == 0 {
		return
	}
	var confirmed map[string][16]byte
	if time.Since(b.disputedAt) >= fastRefresh { // each attempt opens a connection to every broker
		confirmed, _ = b.agreed(ctx, resp.Brokers, replaced) // after an error, no id is confirmed
		if len(confirmed) < len(replaced) {
			b.disputedAt = time.Now()
			l.moveOn()
		}
	}
	b.topics.mu.Lock()
	defer b.topics.mu.Unlock()
	for i := range resp.Topics {
		if t := &resp.Topics[i]; t.Topic != nil && replaced[*t.Topic] != confirmed[*t.Topic] {
			t.ErrorCode = disputedCode
			b.topics.hide(*t.Topic)
		}
	}
}

// agreed returns those of the ids that all answers show. It asks each of the brokers on a new connection. A gateway needs all
// answers. For a sidecar a majority is enough, because a live broker cannot be reached while its sidecar is down.
//
// The brokers must come from a recent response. One that has lost the cluster is not among them, and would show old ids forever.
func (b *Broker) agreed(ctx context.Context, brokers []kmsg.MetadataResponseBroker, ids map[string][16]byte) (map[string][16]byte, error) {
	var names []string // all topics
	if len(ids) <= maxNamed {
		names = slices.Sorted(maps.Keys(ids))
	}
	var mu sync.Mutex
	confirmed, answers := maps.Clone(ids), 0
	var questions sync.WaitGroup
	for _, br := range brokers {
		l := b.linkTo(hostPort(br.Host, br.Port))
		if own, _ := b.Cluster(); !b.gateway() && br.NodeID == own.NodeID {
			l = b.anyLink()
		}
		questions.Go(func() {
			defer l.close()
			resp, err := l.metadata(ctx, names, nil)
			if err != nil {
				return
			}
			found, _ := parseTopics(resp, &unknownTopics{})
			shown := map[string][16]byte{}
			for _, topic := range found {
				shown[topic.Name] = topic.ID
			}
			mu.Lock()
			defer mu.Unlock()
			answers++
			maps.DeleteFunc(confirmed, func(name string, id [16]byte) bool { return shown[name] != id })
		})
	}
	questions.Wait()
	if 2*answers <= len(brokers) || b.gateway() && answers < len(brokers) {
		return nil, fmt.Errorf("%w: only %d of %d brokers answer", ErrUnavailable, answers, len(brokers))
	}
	return confirmed, nil
}

// askEach asks the brokers at some addresses for topics, and checks each response. It stops at the first error.
func (b *Broker) askEach(ctx context.Context, addrs, names []string, check func(*kmsg.MetadataResponse) error) error {
	for _, addr := range addrs {
		l := b.linkTo(addr)
		resp, err := l.metadata(ctx, names, nil)
		l.close()
		if err == nil {
			err = check(resp)
		}
		if err != nil {
			return fmt.Errorf("upstream: broker %s: %w", addr, err)
		}
	}
	return nil
}

// absentEverywhere returns those of the names that no live broker knows. If a broker does not answer, it returns none.
func (b *Broker) absentEverywhere(ctx context.Context, names []string) []string {
	left := slices.Clone(names)
	err := b.askEach(ctx, b.liveAddresses(), names, func(resp *kmsg.MetadataResponse) error {
		left = slices.DeleteFunc(left, func(name string) bool {
			return !slices.ContainsFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool {
				return t.Topic != nil && *t.Topic == name && t.ErrorCode == kerr.UnknownTopicOrPartition.Code
			})
		})
		return nil
	})
	if err != nil {
		return nil
	}
	return left
}

// neighbourWait limits the question to another broker, because the questions of clients wait behind it.
const neighbourWait = 500 * time.Millisecond

// absentAtNeighbour returns those of the names that another broker does not show either. A sidecar asks only one, because
// all sidecars ask. If none answers, it returns all names: a live broker cannot be reached while its sidecar is down.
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

// replacedIn returns the ids of the topics that have another id in the response than in the view.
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

// hasOtherID reports whether the view has a topic with the same name and another id.
//
// REQUIRES: mu held.
func (t *Topics) hasOtherID(topic *Topic) bool {
	known := t.byName[topic.Name]
	if m := t.missing[topic.Name]; known == nil && m != nil {
		known = m.topic
	}
	return known != nil && known.ID != topic.ID && known.ID != ([16]byte{}) && topic.ID != ([16]byte{})
}
