package kafka

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// changeRecorder is a leader that records the changes of topics.
type changeRecorder struct {
	baseLeader
	changes chan string
}

func (l changeRecorder) TopicsChanged(bool) { l.changes <- "all" }

func (l changeRecorder) TopicsChangedByName(names []string, deleted bool) {
	l.changes <- fmt.Sprint(names, deleted)
}

func TestOnlyChangedTopicsAreReported(t *testing.T) {
	s, q := newQuorumServer(t)
	leader := changeRecorder{changes: make(chan string, 9)}
	q.role.Store(&Role{Leader: leader})
	c := s.client()
	expect := func(version int16, req kmsg.Request, want string) kmsg.Response {
		t.Helper()
		resp, got := do[kmsg.Response](c, version, req), ""
		for len(leader.changes) > 0 {
			got += <-leader.changes
		}
		if got != want {
			t.Errorf("%T v%d: the leader got %q, want %q", req, version, got, want)
		}
		return resp
	}
	creation := func(name string) kmsg.Request {
		return &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1, ReplicationFactor: 1}}}
	}
	deletion := func(names ...string) kmsg.Request {
		req := &kmsg.DeleteTopicsRequest{TopicNames: names}
		for _, name := range names {
			req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &name})
		}
		return req
	}
	for version := range int16(7) {
		growth := &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 2}}}
		expect(version, creation("t"), "[t] false")
		expect(version, creation("t"), "")
		expect(version/2, growth, "[t] false")
		expect(version, deletion("missing"), "")
		expect(version, deletion("missing", "t"), "[t] true")
	}
	id := expect(7, creation("u"), "[u] false").(*kmsg.CreateTopicsResponse).Topics[0].TopicID
	expect(6, &kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: id}}}, "[u] true")

	var many []string
	for i := range 10_000 {
		many = append(many, fmt.Sprintf("%0100d", i))
	}
	expect(7, creation("v"), "[v] false")
	expect(5, deletion(append(many, "v")...), "[v] true")
}

func TestFailedDeletions(t *testing.T) {
	s := newTestServer(t, replyOK)
	id, view := s.topic("t"), s.srv.o.Upstream.Topics()
	if err := view.Ask(t.Context(), []string{"t"}, nil); err != nil {
		t.Fatal(err)
	}
	for failure, want := range map[*kerr.Error]string{
		kerr.TopicAuthorizationFailed: "[]", kerr.TopicDeletionDisabled: "[]",
		kerr.RequestTimedOut: "[t]", kerr.NotController: "[t]", kerr.UnknownTopicOrPartition: "[t]",
	} {
		for _, topic := range []kmsg.DeleteTopicsResponseTopic{{Topic: new("t")}, {TopicID: id}} {
			topic.ErrorCode = failure.Code
			resp := &kmsg.DeleteTopicsResponse{Topics: []kmsg.DeleteTopicsResponseTopic{topic}}
			if got := fmt.Sprint(changedTopics(resp, view)); got != want {
				t.Errorf("%s: got %s, want %s", failure.Message, got, want)
			}
		}
	}
}

// The leader's view may have a topic that a follower's view lacks.
func TestTimedOutDeletionOfTopicOutsideTheView(t *testing.T) {
	resp := &kmsg.DeleteTopicsResponse{Topics: []kmsg.DeleteTopicsResponseTopic{{Topic: new("t"), ErrorCode: kerr.RequestTimedOut.Code}}}
	if got := fmt.Sprint(changedTopics(resp, newTestServer(t, replyOK).srv.o.Upstream.Topics())); got != "[t]" {
		t.Errorf("got %s, want [t]", got)
	}
}
