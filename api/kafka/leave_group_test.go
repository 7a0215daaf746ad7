package kafka

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
)

func TestLeaveByVersion(t *testing.T) {
	var top int16
	s := newTestServer(t, func(req group.Request) (group.Response, error, bool) {
		out := kmsg.NewPtrLeaveGroupResponse()
		out.ErrorCode = top
		if top == 0 {
			for _, m := range req.(group.Leave).Members {
				out.Members = append(out.Members, kmsg.LeaveGroupResponseMember{MemberID: m.MemberID, ErrorCode: kerr.UnknownMemberID.Code})
			}
		}
		return out, nil, true
	})
	for _, top = range []int16{0, kerr.InvalidGroupID.Code} {
		for v := int16(0); v <= 5; v++ {
			req := kmsg.NewPtrLeaveGroupRequest()
			req.Group, req.MemberID = "g", "m"
			if v >= 3 {
				req.Members = []kmsg.LeaveGroupRequestMember{{MemberID: "m"}, {MemberID: "n"}}
			}
			got := do[*kmsg.LeaveGroupResponse](s.client(), v, req)
			want := &kmsg.LeaveGroupResponse{Version: v, ErrorCode: top}
			switch {
			case top != 0:
			case v < 3:
				want.ErrorCode = kerr.UnknownMemberID.Code
			default:
				want.Members = []kmsg.LeaveGroupResponseMember{{MemberID: "m", ErrorCode: kerr.UnknownMemberID.Code}, {MemberID: "n", ErrorCode: kerr.UnknownMemberID.Code}}
			}
			if !reflect.DeepEqual(got, want) {
				t.Errorf("v%d: %+v", v, got)
			}
		}
	}
}
