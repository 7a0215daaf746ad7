package hostacl

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
)

// DeniesCreation reports whether the client may not create a topic.
func (l *Limits) DeniesCreation(name string) bool { return l.onName(creation, name) != nil }

// Topology remembers the internal topics of a streams group for one connection, because only a member's first heartbeat names
// them. The zero value knows no group.
type Topology struct {
	isKnown bool
	group   string
	topics  []string
}

// CheckCreation returns an error if a heartbeat would make the broker create a topic that the client may not create. The broker
// creates the missing internal topics of a streams group at each heartbeat, with the rights of that member.
func (l *Limits) CheckCreation(b access.Broker, req *kmsg.StreamsGroupHeartbeatRequest, t *Topology) error {
	if req.MemberEpoch < 0 || l.concerns([]need{creation}) == nil { // a member leaves with a negative epoch
		return nil
	}
	if !t.isKnown || t.group != req.Group || req.Topology != nil {
		if err := t.read(b, req.Group); err != nil {
			return err
		}
	}
	topics := slices.Clone(t.topics)
	if req.Topology != nil {
		t.isKnown = false // this heartbeat may change the group's topology
		for _, s := range req.Topology.Subtopologies {
			topics = appendNames(topics, s.StateChangelogTopics, s.RepartitionSourceTopics)
		}
	}
	lookup := &kmsg.MetadataRequest{Version: 4}
	for _, name := range topics {
		if l.DeniesCreation(name) {
			lookup.Topics = append(lookup.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		}
	}
	if lookup.Topics == nil {
		return nil
	}
	resp, err := b.Ask(lookup) // kcoord's own list of topics can still have a deleted one
	if err != nil {
		return err
	}
	for _, found := range resp.(*kmsg.MetadataResponse).Topics {
		if found.Topic != nil && (found.ErrorCode == kerr.UnknownTopicOrPartition.Code || found.ErrorCode == kerr.TopicAuthorizationFailed.Code) {
			return fmt.Errorf("%w, and the internal topic %q is missing", refusal(kmsg.StreamsGroupHeartbeat, l.onName(creation, *found.Topic)), *found.Topic)
		}
	}
	return nil
}

var errHiddenTopology = fmt.Errorf("%w to create some topics, and the broker does not show the topology of its streams group", ErrRefused)

// read asks the broker for the topology of a group. The topology stays unknown if the broker does not have the group.
func (t *Topology) read(b access.Broker, group string) error {
	*t = Topology{}
	resp, err := b.Ask(&kmsg.StreamsGroupDescribeRequest{Groups: []string{group}})
	if err != nil {
		return err
	}
	for _, g := range resp.(*kmsg.StreamsGroupDescribeResponse).Groups {
		if g.ErrorCode == kerr.GroupAuthorizationFailed.Code || g.ErrorCode == kerr.TopicAuthorizationFailed.Code {
			return errHiddenTopology
		}
		if g.Topology != nil {
			t.isKnown, t.group = true, g.Group
			for _, s := range g.Topology.Subtopologies {
				t.topics = appendNames(t.topics, s.StateChangelogTopics, s.RepartitionSourceTopics)
			}
		}
	}
	return nil
}

func appendNames(names []string, lists ...[]kmsg.TopicInfo) []string {
	for _, t := range slices.Concat(lists...) {
		names = append(names, t.Topic)
	}
	return names
}
