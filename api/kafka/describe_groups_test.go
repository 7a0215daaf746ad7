package kafka

import (
	"math"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
)

func TestDescribeByVersion(t *testing.T) {
	s := newTestServer(t, func(req group.Request) (group.Response, error, bool) {
		d := req.(group.Describe)
		switch d.Group {
		case "none":
			return &kmsg.DescribeGroupsResponseGroup{Group: "none", State: "Dead", ErrorCode: kerr.GroupIDNotFound.Code}, nil, true
		case "bad":
			return nil, coordinator.ErrLoading, true
		}
		return &kmsg.DescribeGroupsResponseGroup{Group: d.Group, State: "Empty"}, nil, true
	})
	for v := int16(0); v <= 6; v++ {
		for _, include := range []bool{false, true} {
			req := kmsg.NewPtrDescribeGroupsRequest()
			req.Groups, req.IncludeAuthorizedOperations = []string{"g", "none", "bad", "g"}, include
			got := do[*kmsg.DescribeGroupsResponse](s.client(), v, req)
			var codes []int16
			var ops []int32
			for _, g := range got.Groups {
				codes, ops = append(codes, g.ErrorCode), append(ops, g.AuthorizedOperations)
			}
			wantCodes, wantOps := []int16{0, 0, 14, 0}, []int32{math.MinInt32, math.MinInt32, math.MinInt32, math.MinInt32}
			if v >= 3 && include {
				wantOps = []int32{3400, 3400, math.MinInt32, 3400}
			}
			if v >= 6 {
				wantCodes[1], wantOps[1] = kerr.GroupIDNotFound.Code, math.MinInt32
				if *got.Groups[1].ErrorMessage != "Group none not found." {
					t.Errorf("v%d: message %q", v, *got.Groups[1].ErrorMessage)
				}
			}
			if !slices.Equal(codes, wantCodes) || !slices.Equal(ops, wantOps) || got.Groups[2].Group != "bad" {
				t.Errorf("v%d: %v %v", v, codes, ops)
			}
		}
	}
	if got := do[*kmsg.DescribeGroupsResponse](s.client(), 5, kmsg.NewPtrDescribeGroupsRequest()); len(got.Groups) != 0 {
		t.Error(got)
	}
}
