package kafka

import (
	"net"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestFindCoordinator(t *testing.T) {
	s := newTestServer(t, replyOK)
	host, port, _ := net.SplitHostPort(s.addr)
	for v := int16(0); v <= 6; v++ {
		for typ, want := range map[int8]int16{0: 0, 1: 0, 2: 42, 3: 42} {
			req := kmsg.NewPtrFindCoordinatorRequest()
			req.CoordinatorType, req.CoordinatorKey, req.CoordinatorKeys = typ, "g", []string{"g", "h", ""}
			got := do[*kmsg.FindCoordinatorResponse](s.client(), v, req)
			all := got.Coordinators
			if v < 4 {
				all = []kmsg.FindCoordinatorResponseCoordinator{{ErrorCode: got.ErrorCode, Host: got.Host, Port: got.Port, NodeID: got.NodeID}}
			} else if len(all) != 3 || all[1].Key != "h" {
				t.Errorf("v%d: %+v", v, got)
			}
			if v == 0 {
				want = 0
			}
			for _, c := range all {
				here := c.Host == host && strconv.Itoa(int(c.Port)) == port && c.NodeID == 0
				nowhere := c.Host == "" && c.Port == -1 && c.NodeID == -1
				if v == 6 && typ == 2 { // the broker has refused these keys, in its own way
					nowhere = c.Host == "" && c.Port == 0
				}
				if v >= 4 && (c.ErrorMessage != nil && *c.ErrorMessage != "") != (typ == 3) { // only unknown types have a message
					t.Errorf("v%d type %d: %q", v, typ, *c.ErrorMessage)
				}
				if c.ErrorCode != want || want == 0 && !here || want != 0 && !nowhere {
					t.Errorf("v%d type %d: %+v", v, typ, c)
				}
			}
		}
	}
}
