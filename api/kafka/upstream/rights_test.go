package upstream

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
)

// answerNames answers each request with the code that codes has for its group or transactional id.
func answerNames(codes map[string]int16) func(kmsg.Request, kmsg.Response) {
	return func(req kmsg.Request, resp kmsg.Response) {
		switch resp := resp.(type) {
		case *kmsg.FindCoordinatorResponse:
			req := req.(*kmsg.FindCoordinatorRequest)
			resp.ErrorCode = codes[req.CoordinatorKey]
			for _, key := range req.CoordinatorKeys {
				resp.Coordinators = append(resp.Coordinators, kmsg.FindCoordinatorResponseCoordinator{Key: key, ErrorCode: codes[key]})
			}
		case *kmsg.DescribeGroupsResponse:
			id := req.(*kmsg.DescribeGroupsRequest).Groups[0]
			resp.Groups = []kmsg.DescribeGroupsResponseGroup{{Group: id, ErrorCode: codes[id]}}
		case *kmsg.DescribeTransactionsResponse:
			id := req.(*kmsg.DescribeTransactionsRequest).TransactionalIDs[0]
			resp.TransactionStates = []kmsg.DescribeTransactionsResponseTransactionState{{TransactionalID: id, ErrorCode: codes[id]}}
		case *kmsg.OffsetCommitResponse:
			resp.Topics = []kmsg.OffsetCommitResponseTopic{{Partitions: []kmsg.OffsetCommitResponseTopicPartition{{ErrorCode: codes[req.(*kmsg.OffsetCommitRequest).Group]}}}}
		case *kmsg.HeartbeatResponse:
			resp.ErrorCode = codes[req.(*kmsg.HeartbeatRequest).Group]
		case *kmsg.OffsetDeleteResponse:
			resp.ErrorCode = codes[req.(*kmsg.OffsetDeleteRequest).Group]
		case *kmsg.DeleteGroupsResponse:
			id := req.(*kmsg.DeleteGroupsRequest).Groups[0]
			resp.Groups = []kmsg.DeleteGroupsResponseGroup{{Group: id, ErrorCode: codes[id]}}
		}
	}
}

func expectMissing(t *testing.T, up *Broker, after time.Duration, want string) {
	t.Helper()
	time.Sleep(after) // fake time
	synctest.Wait()
	if got, _, _ := strings.Cut(strings.TrimPrefix(up.MissingRights(), "kcoord's account lacks the right "), ", so "); got != want {
		t.Errorf("after %s, the missing right is %q, not %q", after, got, want)
	}
}

func TestDeniedNameIsReportedUntilTheRepair(t *testing.T) {
	const onGroups, onTxns = " on some groups", " on some transactional ids"
	for name, tc := range map[string]struct {
		ask  func(id string) kmsg.Request
		want string
	}{
		"coordinator of a group": {func(id string) kmsg.Request { return &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{id}} }, "Describe" + onGroups},
		"coordinator, version 3": {func(id string) kmsg.Request { return &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: id} }, "Describe" + onGroups},
		"coordinator of an id": {func(id string) kmsg.Request {
			return &kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKeys: []string{id}}
		}, "Describe" + onTxns},
		"group":         {func(id string) kmsg.Request { return &kmsg.DescribeGroupsRequest{Groups: []string{id}} }, "Describe" + onGroups},
		"id":            {func(id string) kmsg.Request { return &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}} }, "Describe" + onTxns},
		"commit":        {func(id string) kmsg.Request { return &kmsg.OffsetCommitRequest{Group: id} }, "Read" + onGroups},
		"delete offset": {func(id string) kmsg.Request { return &kmsg.OffsetDeleteRequest{Group: id} }, "Delete" + onGroups},
		"delete group":  {func(id string) kmsg.Request { return &kmsg.DeleteGroupsRequest{Groups: []string{id}} }, "Delete" + onGroups},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				denied := kerr.GroupAuthorizationFailed.Code
				if strings.HasSuffix(tc.want, onTxns) {
					denied = kerr.TransactionalIDAuthorizationFailed.Code
				}
				b, codes := newBroker(), map[string]int16{"a": denied, "b": denied, "unknown": kerr.GroupIDNotFound.Code}
				b.names = answerNames(codes)
				up := b.open(t, Options{})
				s, disconnect := up.Sender()
				defer disconnect()
				ask := func(ids ...string) {
					for _, id := range ids {
						if _, err := s.Send(t.Context(), cluster.AnyBroker, tc.ask(id)); err != nil {
							t.Fatal(err)
						}
					}
				}
				ask("unknown")
				expectMissing(t, up, 0, "")
				ask("a", "b", "allowed")
				expectMissing(t, up, 0, tc.want)
				b.with(func() { codes["a"], codes["b"] = kerr.NotCoordinator.Code, 0 })
				expectMissing(t, up, 10*time.Second, "")

				b.with(func() { codes["a"], codes["b"] = denied, denied })
				ask("a", "b")
				b.with(func() { codes["b"] = 0 })
				expectMissing(t, up, 4*time.Minute, tc.want)
				b.with(func() { codes["a"] = kerr.UnknownServerError.Code })
				expectMissing(t, up, 10*time.Second, tc.want)

				b.with(func() { codes["a"] = denied })
				ask("a")
				expectMissing(t, up, 4*time.Minute, tc.want)
				expectMissing(t, up, 70*time.Second, "") // nothing has needed the name since
			})
		})
	}
}

func TestDeniedTopicIsReportedUntilTheRepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker()
		b.odd = func(req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) bool {
			for i := range resp.Topics {
				resp.Topics[i].ErrorCode = kerr.TopicAuthorizationFailed.Code
			}
			if req.AllowAutoTopicCreation && len(req.Topics) > 0 {
				t.Error("the request may create a topic")
			}
			return true
		}
		up := b.open(t, Options{})
		<-up.Ready()
		_ = up.Topics().Ask(t.Context(), []string{"a"}, [][16]byte{id(1)})
		expectMissing(t, up, 4*time.Minute, "Describe on some topics")
		b.with(func() { b.odd = nil })
		expectMissing(t, up, 10*time.Second, "")
	})
}
