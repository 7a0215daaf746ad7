package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/wire"
)

// TestServedRequestsHaveLayouts checks that wire can validate all requests that kcoord decodes.
func TestServedRequestsHaveLayouts(t *testing.T) {
	for _, a := range served(2) {
		if a.handle == nil && a.route == nil {
			a.max = a.current - 1 // only old versions are decoded
		}
		req := kmsg.RequestForKey(a.key)
		for v := a.min; v <= a.max; v++ {
			req.SetVersion(v)
			if _, ok := wire.Validate(a.key, v, req.IsFlexible(), req.AppendTo(nil)); !ok {
				t.Errorf("%s v%d is refused", apiName(a.key), v)
			}
		}
	}
}

// TestLongestArrays checks that arrays have the same limit as in Kafka.
func TestLongestArrays(t *testing.T) {
	s := newTestServer(t, replyOK)
	for name, tc := range map[string]struct {
		of  func(n int) kmsg.Request
		own func(k *call, body []byte) error // decodes the request; nil: kmsg does
	}{
		"FindCoordinator": {of: func(n int) kmsg.Request {
			req := kmsg.NewPtrFindCoordinatorRequest()
			req.Version, req.CoordinatorKeys = 4, make([]string, n)
			return req
		}},
		"DescribeGroups": {of: func(n int) kmsg.Request {
			req := kmsg.NewPtrDescribeGroupsRequest()
			req.Groups = make([]string, n)
			return req
		}},
		"AddPartitionsToTxn, partitions": {of: func(n int) kmsg.Request {
			req := kmsg.NewPtrAddPartitionsToTxnRequest()
			req.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Partitions: make([]int32, n)}}
			return req
		}},
		"OffsetCommit, partitions": {own: (*call).decodeCommit, of: func(n int) kmsg.Request {
			req := kmsg.NewPtrOffsetCommitRequest()
			req.Version = 2
			req.Topics = []kmsg.OffsetCommitRequestTopic{{Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, n)}}
			return req
		}},
		"OffsetFetch, topics": {own: (*call).decodeFetch, of: func(n int) kmsg.Request {
			req := kmsg.NewPtrOffsetFetchRequest()
			req.Version, req.Topics = 1, make([]kmsg.OffsetFetchRequestTopic, n)
			return req
		}},
	} {
		t.Run(name, func(t *testing.T) {
			read := func(n int) error {
				req := tc.of(n)
				body := req.AppendTo(nil)
				if tc.own == nil {
					return wire.DecodeRequest(req, body)
				}
				return tc.own(&call{c: &conn{srv: s.srv}, api: s.srv.table[req.Key()], version: req.GetVersion()}, body)
			}
			if err := read(wire.MaxArrayLen); err != nil {
				t.Errorf("%d elements: %v", wire.MaxArrayLen, err)
			}
			if err := read(wire.MaxArrayLen + 1); err == nil {
				t.Errorf("%d elements are read", wire.MaxArrayLen+1)
			}
		})
	}
}

// TestAPINames checks that metrics and logs use Kafka's names for APIs.
func TestAPINames(t *testing.T) {
	for key, want := range map[int16]string{
		0: "Produce", 17: "SaslHandshake", 22: "InitProducerId", 29: "DescribeAcls", 30: "CreateAcls", 31: "DeleteAcls", 36: "SaslAuthenticate",
		45: "AlterPartitionReassignments", 46: "ListPartitionReassignments", 50: "DescribeUserScramCredentials", 51: "AlterUserScramCredentials",
	} {
		if got := apiName(key); got != want {
			t.Errorf("%d is %s, not %s", key, got, want)
		}
	}
}
