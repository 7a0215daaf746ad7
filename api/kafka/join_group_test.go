package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
)

func TestJoinByVersion(t *testing.T) {
	var resp *kmsg.JoinGroupResponse
	var fail error
	s := newTestServer(t, func(group.Request) (group.Response, error, bool) {
		if fail != nil {
			return nil, fail, true
		}
		r := *resp
		return &r, nil, true
	})
	c := s.client()
	for v := int16(0); v <= 9; v++ {
		req := kmsg.NewPtrJoinGroupRequest()
		req.Group, req.MemberID, req.ProtocolType, req.InstanceID = "g", "m", "consumer", ptr("i")
		req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = 10, 20
		req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: []byte("meta")}}
		r := kmsg.NewPtrJoinGroupResponse()
		r.MemberID, r.LeaderID, r.Generation, r.ErrorCode, r.ProtocolType = "m", "m", 3, 0, ptr("consumer")
		resp, fail = r, nil
		got := do[*kmsg.JoinGroupResponse](c, v, req)
		asked := s.coordinator.last().(group.Join)
		if want := map[bool]int32{true: 10, false: 20}[v == 0]; asked.RebalanceTimeoutMillis != want {
			t.Errorf("v%d: rebalance timeout %d", v, asked.RebalanceTimeoutMillis)
		}
		if asked.MemberIDRequired != (v >= 4) || asked.SkipsAssignment != (v >= 9) || (asked.InstanceID != nil) != (v >= 5) {
			t.Errorf("v%d: asked %+v", v, asked)
		}
		if asked.Client != (group.Client{ID: "tester", Host: "/127.0.0.1"}) || string(asked.Protocols[0].Metadata) != "meta" {
			t.Errorf("v%d: asked %+v", v, asked)
		}
		if (got.Protocol == nil) != (v >= 7) || got.Generation != 3 {
			t.Errorf("v%d: got %+v", v, got)
		}
		for _, fail = range []error{coordinator.ErrLoading, coordinator.ErrNotCoordinator} {
			got := do[*kmsg.JoinGroupResponse](c, v, req)
			if got.ErrorCode != call.Code(fail) || got.Generation != -1 || (got.Protocol == nil) != (v >= 7) {
				t.Errorf("v%d: %v is %+v", v, fail, got)
			}
		}
	}
}
