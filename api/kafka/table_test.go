package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/wire"
)

// TestServedRequestsHaveLayouts checks that wire can validate all requests that kcoord decodes.
func TestServedRequestsHaveLayouts(t *testing.T) {
	for _, a := range served() {
		if a.Handle == nil && a.Route == nil {
			a.Max = a.Current - 1 // only old versions are decoded
		}
		req := a.Key.Request()
		for v := a.Min; v <= a.Max; v++ {
			req.SetVersion(v)
			if _, ok := wire.Validate(a.Key.Int16(), v, req.IsFlexible(), req.AppendTo(nil)); !ok {
				t.Errorf("%s v%d is refused: add its fields to wire/layout.go", apiName(a.Key), v)
			}
		}
	}
}

// TestLongestArrays checks that arrays have the same limit as in Kafka.
func TestLongestArrays(t *testing.T) {
	for name, requestOf := range map[string]func(n int) kmsg.Request{
		"FindCoordinator": func(n int) kmsg.Request {
			req := kmsg.NewPtrFindCoordinatorRequest()
			req.Version, req.CoordinatorKeys = 4, make([]string, n)
			return req
		},
		"DescribeGroups": func(n int) kmsg.Request {
			req := kmsg.NewPtrDescribeGroupsRequest()
			req.Groups = make([]string, n)
			return req
		},
		"AddPartitionsToTxn, partitions": func(n int) kmsg.Request {
			req := kmsg.NewPtrAddPartitionsToTxnRequest()
			req.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Partitions: make([]int32, n)}}
			return req
		},
	} {
		t.Run(name, func(t *testing.T) {
			read := func(n int) error {
				req := requestOf(n)
				return wire.DecodeRequest(req, req.AppendTo(nil))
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
	for key, want := range map[kmsg.Key]string{
		0: "Produce", 17: "SaslHandshake", 22: "InitProducerId", 29: "DescribeAcls", 30: "CreateAcls", 31: "DeleteAcls", 36: "SaslAuthenticate",
		45: "AlterPartitionReassignments", 46: "ListPartitionReassignments", 50: "DescribeUserScramCredentials", 51: "AlterUserScramCredentials",
	} {
		if got := apiName(key); got != want {
			t.Errorf("%d is %s, not %s", key, got, want)
		}
	}
}

// TestOneLinePerAPI fails if an API has got a handler, but the line that forwards it is still there.
func TestOneLinePerAPI(t *testing.T) {
	seen := map[kmsg.Key]bool{}
	for _, a := range served() {
		if seen[a.Key] {
			t.Errorf("%s has two lines in the dispatch table", apiName(a.Key))
		}
		seen[a.Key] = true
	}
}
