package hostacl

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestEachResponseIsFiltered uses responses in which each name is "name", and each topic id stands for that name too.
func TestEachResponseIsFiltered(t *testing.T) {
	topicNames := func(ids [][16]byte) (map[[16]byte]string, error) { return map[[16]byte]string{ids[0]: "name"}, nil }
	for key, all := range shown {
		resource := strings.ReplaceAll(all[0].resource.String(), "_", "")
		for _, denied := range []string{"name", "other"} {
			l := limitsOf(t, setOf("allow User:bob * all "+resource+" *", "deny User:bob 10.0.0.7 all "+resource+" "+denied), "User:bob", here, ordinary)
			resp, original := key.Response(), key.Response()
			fill(reflect.ValueOf(resp).Elem())
			fill(reflect.ValueOf(original).Elem())
			if err := l.Filter(resp, topicNames); err != nil || !l.Filters(key) || l.CheckAPI(key) == nil {
				t.Fatalf("%s is not filtered: %v", key.Name(), err)
			}
			found := &resources{names: map[kmsg.ACLResourceType][]string{}}
			found.walk(reflect.ValueOf(resp), "")
			if denied == "name" && (found.names[all[0].resource] != nil || found.topicIDs != nil) || denied == "other" && !reflect.DeepEqual(resp, original) {
				t.Errorf("%s with a denial for %q: %+v", key.Name(), denied, resp)
			}
		}
	}
}

func TestFilterAsksOnceForTopicNames(t *testing.T) {
	l := limitsOf(t, setOf("allow User:bob * all topic *", "deny User:bob 10.0.0.7 all topic secret"), "User:bob", here, ordinary)
	fetched, beat := &kmsg.OffsetFetchResponse{}, &kmsg.ConsumerGroupHeartbeatResponse{Assignment: &kmsg.ConsumerGroupHeartbeatResponseAssignment{}}
	names := map[[16]byte]string{{1}: "secret", {2}: "", {3}: "open"} // the topic with id 4 does not exist
	for _, id := range [][16]byte{{1}, {2}, {3}, {4}} {
		fetched.Groups = append(fetched.Groups, kmsg.OffsetFetchResponseGroup{Topics: []kmsg.OffsetFetchResponseGroupTopic{{TopicID: id}}})
		beat.Assignment.Topics = append(beat.Assignment.Topics, kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: id})
	}
	for _, resp := range []kmsg.Response{fetched, beat} {
		questions := 0
		err := l.Filter(resp, func(ids [][16]byte) (map[[16]byte]string, error) {
			questions++
			found := maps.Clone(names)
			maps.DeleteFunc(found, func(id [16]byte, _ string) bool { return !slices.Contains(ids, id) })
			return found, nil
		})
		left := &resources{names: map[kmsg.ACLResourceType][]string{}}
		left.walk(reflect.ValueOf(resp), "")
		if err != nil || questions != 1 || !slices.Equal(left.topicIDs, [][16]byte{{3}, {4}}) {
			t.Errorf("%T: %d questions, the ids %v, and %v", resp, questions, left.topicIDs, err)
		}
		err = l.Filter(resp, func([][16]byte) (map[[16]byte]string, error) { return nil, io.EOF })
		if !errors.Is(err, io.EOF) {
			t.Errorf("%T: got %v without the names", resp, err)
		}
	}
}

// streamsBroker has a streams group whose only internal topic is "changelog".
type streamsBroker struct {
	topics    []string
	hasGroup  bool
	describes int
}

var changelog = []kmsg.TopicInfo{{Topic: "changelog"}}

func (b *streamsBroker) Ask(req kmsg.Request) (kmsg.Response, error) {
	switch req := req.(type) {
	case *kmsg.StreamsGroupDescribeRequest:
		b.describes++
		g := kmsg.StreamsGroupDescribeResponseGroup{Group: req.Groups[0], ErrorCode: kerr.GroupIDNotFound.Code}
		if b.hasGroup {
			g.ErrorCode, g.Topology = 0, &kmsg.StreamsGroupDescribeResponseGroupTopology{
				Subtopologies: []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{{StateChangelogTopics: changelog}},
			}
		}
		return &kmsg.StreamsGroupDescribeResponse{Groups: []kmsg.StreamsGroupDescribeResponseGroup{g}}, nil
	case *kmsg.MetadataRequest:
		found := kmsg.MetadataResponseTopic{Topic: req.Topics[0].Topic}
		if !slices.Contains(b.topics, *found.Topic) && !req.AllowAutoTopicCreation {
			found.ErrorCode = kerr.UnknownTopicOrPartition.Code
		}
		return &kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{found}}, nil
	}
	return nil, fmt.Errorf("unexpected %T", req)
}

func TestStreamsMemberNeedsCreateOnlyForMissingTopics(t *testing.T) {
	l := limitsOf(t, setOf("allow User:bob 10.0.1.1 create cluster kafka-cluster"), "User:bob", here, ordinary)
	join := &kmsg.StreamsGroupHeartbeatRequest{Group: "g", Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SourceTopics: []string{"in"}, StateChangelogTopics: changelog}},
	}}
	beat, leave := &kmsg.StreamsGroupHeartbeatRequest{Group: "g", MemberEpoch: 1}, &kmsg.StreamsGroupHeartbeatRequest{Group: "g", MemberEpoch: -1}
	b, topology := &streamsBroker{}, &Topology{}
	expect := func(step string, req *kmsg.StreamsGroupHeartbeatRequest, want error) {
		t.Helper()
		if err := errors.Join(l.Check(req, nil), l.CheckCreation(b, req, topology)); !errors.Is(err, want) {
			t.Errorf("%s: %v", step, err)
		}
	}
	expect("join without the topic", join, ErrRefused)
	b.topics = []string{"changelog"}
	expect("join", join, nil)
	b.hasGroup, b.describes = true, 0
	expect("first heartbeat", beat, nil)
	expect("second heartbeat", beat, nil)
	if b.describes != 1 {
		t.Errorf("two heartbeats have described the group %d times", b.describes)
	}
	b.topics = nil
	expect("heartbeat after the deletion", beat, ErrRefused)
	topology = &Topology{}
	expect("heartbeat on a new connection", beat, ErrRefused)
	expect("leave", leave, nil)
}
