package admin

import (
	"math"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestOddAssignments checks that a member's assignment affects neither its group's description nor any lag.
func TestOddAssignments(t *testing.T) {
	w := newHarness(t)
	w.commit("other", 0, 10)
	w.commit("other", 1, 4)
	w.commit("odd", 1, 7)
	var topics []kmsg.ConsumerMemberAssignmentTopic
	for _, name := range []string{"caf\xe9", "", "..", "a b\n", "missing", strings.Repeat("\xff", math.MaxInt16), "empty"} {
		topics = append(topics, kmsg.ConsumerMemberAssignmentTopic{Topic: name, Partitions: []int32{0, 0, -1, math.MinInt32, math.MaxInt32}})
	}
	w.joinWith("odd", topics...)
	listed := withoutFindings(w.call("Groups/ListGroups", `{"lag":true}`))
	if !strings.Contains(listed, `"lag":"3"`) || !strings.HasSuffix(listed, `"lag":"6"}]}`) {
		t.Errorf("the list is %s", listed)
	}
	described := w.call("Groups/DescribeGroups", `{"groups":["odd"],"offsets":true}`)
	if !strings.Contains(described, "caf\ufffd") || !strings.Contains(described, `"lag":"3"`) || strings.Contains(described, "_unknown") {
		t.Errorf("the description is %.500s", described)
	}
	if _, err := w.watch(t.Context(), `{"group":"odd"}`)(); err != nil {
		t.Error(err)
	}
}

// TestForbiddenTopic checks that a topic that kcoord may not describe does not hide the lag in other topics.
func TestForbiddenTopic(t *testing.T) {
	w := newHarness(t)
	w.commit("other", 0, 10)
	w.commit("other", 1, 4)
	w.joinWith("odd", kmsg.ConsumerMemberAssignmentTopic{Topic: "secret", Partitions: []int32{0}})
	all, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), w.apiBroker.raw)
	if err != nil {
		t.Fatal(err)
	}
	w.cluster.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		w.cluster.KeepControl()
		resp := *all
		resp.Version, resp.Topics = req.GetVersion(), nil
		for _, wanted := range req.(*kmsg.MetadataRequest).Topics {
			found := kmsg.MetadataResponseTopic{Topic: wanted.Topic, ErrorCode: kerr.TopicAuthorizationFailed.Code}
			for _, topic := range all.Topics {
				if *topic.Topic == *wanted.Topic {
					found = topic
				}
			}
			resp.Topics = append(resp.Topics, found)
		}
		return &resp, nil, true
	})
	if got := withoutFindings(w.call("Groups/ListGroups", `{"lag":true}`)); !strings.Contains(got, `"lag":"6"}],"ends_unknown":"secret: TOPIC_AUTHORIZATION_FAILED`) {
		t.Errorf("the list is %s", got)
	}
}

// TestNegativeCommittedOffset checks that an operator can replace any offset that a client can commit.
func TestNegativeCommittedOffset(t *testing.T) {
	w := newHarness(t)
	w.commit("g", 0, -1)
	w.commit("g", 1, -7)
	w.call("Offsets/ApplyOffsets", w.call("Offsets/PlanOffsets", `{"group":"g","latest":true}`))
	if got := w.offsets("g"); got != "orders-0=10 orders-1=10 " {
		t.Errorf("the offsets are %s", got)
	}
}
