package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
)

func TestSyncByVersion(t *testing.T) {
	s := newTestServer(t, replyOK)
	c := s.client()
	for v := int16(0); v <= 5; v++ {
		req := kmsg.NewPtrSyncGroupRequest()
		req.Group = "g"
		before := s.coordinator.count()
		got := do[*kmsg.SyncGroupResponse](c, v, req)
		if want := map[bool]int16{true: kerr.InconsistentGroupProtocol.Code}[v >= 5]; got.ErrorCode != want {
			t.Errorf("v%d without protocol names: %d", v, got.ErrorCode)
		}
		if asked := s.coordinator.count() > before; asked == (v >= 5) {
			t.Errorf("v%d: the coordinator was asked: %v", v, asked)
		}
		req.ProtocolType, req.Protocol = ptr("consumer"), ptr("range")
		do[*kmsg.SyncGroupResponse](c, v, req)
		if asked := s.coordinator.last().(group.Sync); (asked.Protocol != nil) != (v >= 5) {
			t.Errorf("v%d: asked %+v", v, asked)
		}
	}
}

// TestNullAssignmentsAreRefused sends null instead of the assignments. If this were accepted, the group would become
// stable, but no member would have an assignment.
func TestNullAssignmentsAreRefused(t *testing.T) {
	s := newTestServer(t, replyOK)
	req := kmsg.NewPtrSyncGroupRequest()
	req.Group, req.MemberID = "g", "m"
	lost := frame(1, req)
	copy(lost[len(lost)-4:], "\xff\xff\xff\xff")
	c := s.client()
	if _, err := c.nc.Write(lost); err != nil {
		t.Fatal(err)
	}
	c.closed()
	if s.coordinator.count() != 0 {
		t.Error("the group was asked")
	}
}
