package upstream

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// In gateway mode, kcoord may ask one broker now and another one later. The second may lag behind the first. Then its
// response does not contain the newest topics, and it shows the old ids of topics that were deleted and created again.
// Both would look like a deletion. So before offsets are deleted, all live brokers must agree.

var errLags = errors.New("upstream: the broker's topics differ from those of other brokers; it may lag behind")

// unconfirmed is the error for topics that have another id at one broker, while not all brokers confirm it.
type unconfirmed struct {
	error
	names []string
}

func (u unconfirmed) Unwrap() error { return u.error }

// isUnconfirmed reports whether an error puts the id of one of the names in doubt.
func isUnconfirmed(err error, names []string) bool {
	u, _ := errors.AsType[unconfirmed](err)
	return slices.ContainsFunc(u.names, func(name string) bool { return slices.Contains(names, name) })
}

// hasMoved reports whether the link is connected to another broker than the one that answered the last refresh.
func (b *Broker) hasMoved(l *link) bool {
	at := b.current.Load()
	return b.gateway() && at != nil && *at != l.addr
}

// moveToBetter moves the link to another broker if that one knows more about the topics. It reports whether it has
// moved the link. A broker that has lost the cluster still answers, but never learns about new topics. If two live
// brokers show different ids for a name, either may lag, so the topic is added to the argument unknown.
func (b *Broker) moveToBetter(ctx context.Context, l *link, names []string, ids [][16]byte, unknown *unknownTopics) bool {
	resp, err := b.second.topics(ctx, l.addr, names, ids)
	if err != nil {
		return false
	}
	var disputed []string
	if !b.topics.fromOtherCluster(resp) {
		disputed = b.topics.replacedIn(resp)
	}
	if b.topics.hasNewTopics(resp) || len(disputed) > 0 && !listsBroker(resp, l.addr) {
		l.close()
		l.addr = b.second.addr
		return true
	}
	for _, name := range disputed {
		unknown.add(&name, [16]byte{}, unconfirmed{errLags, disputed})
	}
	return false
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

// confirmReplaced returns an error if a response shows new ids of topics, and not all live brokers show them. It does
// nothing if the response comes from the broker that answered the last refresh.
func (b *Broker) confirmReplaced(ctx context.Context, l *link, resp *kmsg.MetadataResponse) error {
	if !b.hasMoved(l) {
		return nil
	}
	replaced := b.topics.replacedIn(resp)
	if len(replaced) == 0 {
		return nil
	}
	// Ask only the brokers in the response. A broker that has lost the cluster is not among them. If it were asked, it
	// would show old ids forever.
	var live []string
	for _, br := range resp.Brokers {
		live = append(live, hostPort(br.Host, br.Port))
	}
	err := b.askEach(ctx, live, replaced, func(other *kmsg.MetadataResponse) error {
		if b.topics.allReplacedIn(other, replaced) {
			return nil
		}
		return errLags
	})
	if err != nil {
		return unconfirmed{err, replaced}
	}
	return nil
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

// replacedIn returns the topics that have another id in the response than in the view.
func (t *Topics) replacedIn(resp *kmsg.MetadataResponse) (names []string) {
	found, _ := parseTopics(resp, &unknownTopics{})
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, topic := range found {
		if t.hasOtherID(topic) {
			names = append(names, topic.Name)
		}
	}
	return names
}

// allReplacedIn reports whether all of the topics have another id in the response than in the view.
func (t *Topics) allReplacedIn(resp *kmsg.MetadataResponse, names []string) bool {
	replaced := t.replacedIn(resp)
	return !slices.ContainsFunc(names, func(n string) bool { return !slices.Contains(replaced, n) })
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
