package offsets

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/coordinator"
)

// resolveTopicIDs fills in the topic names of a request that contains topic ids. Unknown topics keep an empty name. If the broker
// cannot be asked about an id, each group that requests this id is answered with a retriable error.
func (k *offsetCall) resolveTopicIDs() {
	f := &k.fetch
	lookup := k.Server.LookupTopics()
	for i := range f.groups {
		if f.isAnswered(i) {
			continue
		}
		for j := range f.groups[i].Topics {
			lookup.AddID(f.groups[i].Topics[j].TopicID)
		}
	}
	lookup.Ask(k.Conn.Context())
	for i := range f.groups {
		for j := range f.groups[i].Topics {
			t := &f.groups[i].Topics[j]
			if topic := lookup.ByID[t.TopicID]; topic != nil {
				t.Topic = topic.Name
			} else if lookup.Err != nil && !f.isAnswered(i) {
				f.answer(i, nil, coordinator.ErrLoading)
			}
		}
	}
}

// addTopicIDs adds the ids of topics to a group's response for version 10. A topic without an id is left out only if
// the broker confirms that it does not exist. If an existing topic were left out, its consumers would fall back to
// auto.offset.reset. If the broker does not answer, the response has COORDINATOR_LOAD_IN_PROGRESS, and clients try
// again.
func (k *offsetCall) addTopicIDs(g *kmsg.OffsetFetchResponseGroup) {
	view := k.Server.Topics
	var unknown []string
	ids := make([][16]byte, len(g.Topics))
	for j := range g.Topics {
		if ids[j] = responseTopicID(view, &g.Topics[j]); ids[j] == ([16]byte{}) {
			unknown = append(unknown, g.Topics[j].Topic)
		}
	}
	if len(unknown) > 0 {
		if err := view.Ask(k.Conn.Context(), unknown, nil); err != nil {
			*g = kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: kerr.CoordinatorLoadInProgress.Code}
			return
		}
	}
	topics := make([]kmsg.OffsetFetchResponseGroupTopic, 0, len(g.Topics))
	for j, t := range g.Topics {
		if t.TopicID = ids[j]; t.TopicID == ([16]byte{}) {
			if known := view.Asked(t.Topic); known != nil {
				t.TopicID = known.ID
			}
		}
		if t.TopicID != ([16]byte{}) {
			topics = append(topics, t)
		}
	}
	g.Topics = topics
}

// responseTopicID returns the id of a topic in a group's reply. Normally the reply repeats the id from the request. A request for
// all offsets contains no ids, so in that case the id comes from kcoord's cached metadata.
func responseTopicID(view *upstream.Topics, t *kmsg.OffsetFetchResponseGroupTopic) [16]byte {
	if t.TopicID != ([16]byte{}) {
		return t.TopicID
	}
	if known := view.Find([]byte(t.Topic)); known != nil {
		return known.ID
	}
	return [16]byte{}
}
