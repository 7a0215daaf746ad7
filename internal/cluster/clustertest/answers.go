package clustertest

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// CheckAnswers compares the answers of a broker with those of Kafka. The broker must have the state of Sample, and the
// requests change that state.
func CheckAnswers(t *testing.T, broker kmsg.Requestor) {
	t.Helper()
	for _, row := range answers() {
		resp, err := broker.Request(t.Context(), row.req)
		if err != nil {
			t.Fatalf("%T: %v", row.req, err)
		}
		if got := strings.Join(summary(reflect.ValueOf(resp).Elem()), " "); got != row.want {
			t.Errorf("%T %+[1]v:\ngot  %q\nwant %q", row.req, got, row.want)
		}
	}
}

type answer struct {
	req  kmsg.Request
	want string // the summary of the response
}

func answers() []answer {
	return []answer{
		{describeClassic(6, "missing"), "GROUP_ID_NOT_FOUND Group missing not found. Dead"},
		{describeClassic(6, ""), "GROUP_ID_NOT_FOUND Group  not found. Dead"},
		{describeClassic(6, "simple"), "Empty"},
		{describeClassic(6, "classic"), "ProtocolType=consumer Members=1"},
		{describeClassic(6, "classic-empty"), "Empty ProtocolType=consumer"},
		{describeClassic(6, "consumer"), "GROUP_ID_NOT_FOUND Group consumer is not a classic group. Dead"},
		{describeClassic(6, "streams"), "GROUP_ID_NOT_FOUND Group streams is not a classic group. Dead"},
		{describeClassic(6, "share"), "GROUP_ID_NOT_FOUND Group share is not a classic group. Dead"},
		{describeClassic(6, "denied"), "GROUP_AUTHORIZATION_FAILED"},
		{describeClassic(5, "missing"), "Dead"},
		{describeClassic(5, "consumer"), "Dead"},
		{describeConsumer("missing"), "GROUP_ID_NOT_FOUND"},
		{describeConsumer(""), "INVALID_GROUP_ID"},
		{describeConsumer("classic"), "GROUP_ID_NOT_FOUND"},
		{describeConsumer("consumer"), "Members=1"},
		{describeConsumer("consumer-empty"), "Empty"},
		{describeConsumer("hiding"), "TOPIC_AUTHORIZATION_FAILED"},
		{describeConsumer("streams"), "GROUP_ID_NOT_FOUND"},
		{describeConsumer("denied"), "GROUP_AUTHORIZATION_FAILED"},
		{describeStreams("missing"), "GROUP_ID_NOT_FOUND"},
		{describeStreams("consumer"), "GROUP_ID_NOT_FOUND"},
		{describeStreams("streams"), "Members=1"},
		{describeStreams("streams-empty"), "Empty"},
		{describeShare("streams"), "GROUP_ID_NOT_FOUND"},
		{describeShare("share"), "Members=1"},

		{fetchOffsets(9, "missing"), ""},
		{fetchOffsets(9, "simple"), "Offset=5"},
		{fetchOffsets(9, "consumer"), "Offset=5"},
		{fetchOffsets(9, "streams"), "Offset=5"},
		{fetchOffsets(9, "share"), ""},
		{fetchOffsets(9, "negative"), "Offset=-1"},
		{fetchOffsets(9, "denied"), "GROUP_AUTHORIZATION_FAILED"},
		{fetchOffsets(9, "hiding"), "Offset=5"},
		{fetchOffsets(9, "hiding", "hidden"), "Offset=-1 LeaderEpoch=-1 TOPIC_AUTHORIZATION_FAILED"},
		{fetchOffsets(9, "simple", "deleted"), "Offset=-1 LeaderEpoch=-1"},
		{fetchOffsets(9, "pending"), "Offset=5"},
		{stable(fetchOffsets(9, "pending")), "Offset=-1 LeaderEpoch=-1 UNSTABLE_OFFSET_COMMIT"},
		{fetchOffsets(7, "simple"), "Offset=5"},
		{fetchOffsets(7, "denied"), "GROUP_AUTHORIZATION_FAILED"},
		{fetchOffsets(7, "hiding", "hidden"), "Offset=-1 LeaderEpoch=-1 TOPIC_AUTHORIZATION_FAILED"},

		{commit(9, "classic", "t"), "UNKNOWN_MEMBER_ID"},
		{commit(9, "consumer", "t"), "UNKNOWN_MEMBER_ID"},
		{commit(9, "streams", "t"), "UNKNOWN_MEMBER_ID"},
		{commit(9, "share", "t"), "GROUP_ID_NOT_FOUND"},
		{commit(9, "denied", "t"), "GROUP_AUTHORIZATION_FAILED"},
		{commit(9, "simple", "hidden"), "TOPIC_AUTHORIZATION_FAILED"},
		{commit(9, "simple", "deleted"), "UNKNOWN_TOPIC_OR_PARTITION"},
		{commit(10, "simple", "t"), "UNKNOWN_TOPIC_ID"},
		{commit(9, "consumer-empty", "t"), ""},
		{commit(9, "streams-empty", "t"), ""},
		{deleteOffset("missing", "t"), "GROUP_ID_NOT_FOUND"},
		{deleteOffset("simple", "deleted"), "UNKNOWN_TOPIC_OR_PARTITION"},
		{deleteOffset("consumer", "t"), "GROUP_SUBSCRIBED_TO_TOPIC"},
		{deleteOffset("streams", "t"), "GROUP_SUBSCRIBED_TO_TOPIC"},
		{deleteGroup("missing"), "GROUP_ID_NOT_FOUND"},
		{deleteGroup("classic"), "NON_EMPTY_GROUP"},
		{deleteGroup("streams"), "NON_EMPTY_GROUP"},

		// A commit creates a group. The group still exists after its offsets are deleted.
		{commit(9, "new", "t"), ""},
		{fetchOffsets(9, "new"), "Offset=9 LeaderEpoch=3 Metadata=m"},
		{commit(4, "new", "t"), ""},
		{fetchOffsets(9, "new"), "Offset=9 LeaderEpoch=-1 Metadata=m"},
		{deleteOffset("new", "t"), ""},
		{fetchOffsets(9, "new"), ""},
		{describeClassic(5, "new"), "Empty"},
		{deleteGroup("new"), ""},
		{describeClassic(5, "new"), "Dead"},

		// To copy offsets to the broker, kcoord may join an empty group and leave it again. That changes the group's type, but
		// the group keeps its offsets.
		{heartbeat("streams", 0), "GROUP_ID_NOT_FOUND"},
		{heartbeat("streams-empty", 0), "GROUP_ID_NOT_FOUND"},
		{heartbeat("classic-empty", 0), ""},
		{describeConsumer("classic-empty"), "Members=1"},
		{heartbeat("classic-empty", -1), ""},
		{describeConsumer("classic-empty"), "Empty"},
		{askForMemberID("classic-empty"), "MEMBER_ID_REQUIRED"},
		// Kafka answers a join before other requests can see the join's records. The following commit waits for those records, so
		// that the rows after it see them.
		{commit(9, "simple", "t"), ""},
		{describeClassic(6, "classic-empty"), "Empty"},
		{fetchOffsets(9, "classic-empty"), "Offset=5"},

		{describeTopic("t"), ""},
		{describeTopic("hidden"), "TOPIC_AUTHORIZATION_FAILED"},
		{describeTopic("deleted"), "UNKNOWN_TOPIC_OR_PARTITION"},
		{&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{TopicID: [16]byte{9}}}}, "UNKNOWN_TOPIC_ID"},
		{probeTopic("t"), "UNKNOWN_TOPIC_OR_PARTITION"},
		{probeTopic("hidden"), "TOPIC_AUTHORIZATION_FAILED"},
		{describeSetting("offsets.retention.minutes"), "Value=10080"},
		{describeSetting("missing"), ""},
		{&kmsg.FindCoordinatorRequest{Version: 4, CoordinatorKeys: []string{"denied"}}, "GROUP_AUTHORIZATION_FAILED"},
		{&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"missing"}}, "TRANSACTIONAL_ID_NOT_FOUND"},
		{fetchLog(0, 0), ""},
		{fetchLog(0, 1<<40), "OFFSET_OUT_OF_RANGE"},
		{fetchLog(1, 0), "UNKNOWN_LEADER_EPOCH"},
		{endOfEpoch(0), ""},
		{endOfEpoch(1), "LeaderEpoch=-1"},
	}
}

// summary returns the fields of a response that kcoord interprets. It omits zero values, and values that depend on timing.
func summary(v reflect.Value) (words []string) {
	for i := range v.NumField() {
		name, field := v.Type().Field(i).Name, reflect.Indirect(v.Field(i))
		if !field.IsValid() || field.IsZero() {
			continue
		}
		switch name {
		case "ErrorCode":
			words = append(words, kerr.TypedErrorForCode(int16(field.Int())).Message)
		case "ErrorMessage":
			if g, isClassic := v.Interface().(kmsg.DescribeGroupsResponseGroup); isClassic && g.ErrorCode == kerr.GroupIDNotFound.Code {
				words = append(words, field.String())
			}
		case "State", "GroupState":
			if state := field.String(); state == "Empty" || state == "Dead" {
				words = append(words, state)
			}
		case "ProtocolType", "Offset", "LeaderEpoch", "Metadata", "Value":
			words = append(words, fmt.Sprintf("%s=%v", name, field))
		case "Members":
			if field.Len() > 0 {
				words = append(words, fmt.Sprintf("Members=%d", field.Len()))
			}
		case "Groups", "Topics", "Partitions", "Coordinators", "TransactionStates", "Resources", "Configs":
			for j := range field.Len() {
				words = append(words, summary(field.Index(j))...)
			}
		}
	}
	return words
}
