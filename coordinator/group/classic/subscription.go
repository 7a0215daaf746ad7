package classic

import (
	"maps"

	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
	"github.com/kcoord/kcoord/internal/codec/recordbin"
)

// Topics returns the topics to which the members subscribe. The second result is false if the protocol type has no
// topics, or if a subscription cannot be read.
func (g *Group) Topics() (topics map[string]struct{}, known bool) { return g.topics, g.topicsKnown }

// learnTopics reads the members' subscriptions.
func (g *Group) learnTopics() {
	g.topics, g.topicsKnown = nil, false
	if g.protocolType != kind.ConsumerProtocol {
		return
	}
	topics := map[string]struct{}{}
	for _, mb := range g.sorted {
		if !addSubscription(topics, mb.metadata(g.protocol)) {
			return
		}
	}
	g.topics, g.topicsKnown = topics, true
}

// topicsDiffer reports whether two members are known to subscribe to different topics. It ignores the rest of their
// metadata, because user data and owned partitions change with each restart.
func (g *Group) topicsDiffer(a, b *member) bool {
	if g.protocolType != kind.ConsumerProtocol {
		return false
	}
	ofA, ofB := map[string]struct{}{}, map[string]struct{}{}
	areReadable := addSubscription(ofA, a.metadata(g.protocol)) && addSubscription(ofB, b.metadata(g.protocol))
	return areReadable && !maps.Equal(ofA, ofB)
}

// addSubscription adds the topics of a consumer's subscription, and reports whether it can be read. All versions of
// ConsumerProtocolSubscription start with the fields of version 0.
func addSubscription(topics map[string]struct{}, b []byte) bool {
	version, err := recordbin.Prefix("group", "ConsumerProtocolSubscription", b)
	if err != nil || version < 0 {
		return false
	}
	r := recordbin.NewReader(b, false, false)
	for n := r.ArrayLen("topics", 2); n > 0 && r.OK(); n-- {
		if name := r.String("topics"); r.OK() {
			topics[name] = struct{}{}
		}
	}
	r.NullArrayLen("userData", 1) // fails if the user data is cut off
	return r.OK()
}
