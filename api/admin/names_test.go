package admin

import (
	"math"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster/clustertest"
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
	if !strings.Contains(listed, `"lag":"3"`) || !strings.HasSuffix(listed, `"lag":"6","owner":"kcoord"}],"mirror_off":true}`) {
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
	w.showTopics(map[string]clustertest.Topic{
		"orders": {ID: w.cluster.TopicInfo("orders").TopicID, Partitions: 2, Replicas: [][]int32{{0}, {0}}},
		"secret": {IsHidden: true},
	})
	if got := withoutFindings(w.call("Groups/ListGroups", `{"lag":true}`)); !strings.Contains(got, `"lag":"6","owner":"kcoord"}],"ends_unknown":"secret: TOPIC_AUTHORIZATION_FAILED`) {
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
