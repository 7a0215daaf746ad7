package admin

import (
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// A reader can see which principal has deleted a group, and plan its restore. Only a writer can apply the plan.
func TestRolesInRestore(t *testing.T) {
	w := newHarness(t)
	conn := dial(t, New(Options{Access: testAccess(t), Coordinator: w.node, Broker: w.apiBroker}))
	past, offsets := adminpb.NewHistoryClient(conn), adminpb.NewOffsetsClient(conn)
	viewer, ops := withToken(t, "viewer"), withToken(t, "ops")
	w.commit("g", 0, 1) // the log begins at 2
	if _, err := adminpb.NewGroupsClient(conn).DeleteGroup(ops, &adminpb.DeleteGroupRequest{Group: "g"}); err != nil {
		t.Fatal(err)
	}
	deleted, err := past.ListDeletedGroups(viewer, &adminpb.ListDeletedGroupsRequest{})
	if err != nil || len(deleted.GetGroups()) != 1 || deleted.GetGroups()[0].GetBy().GetPrincipal() != "Token:ops" {
		t.Fatal(deleted, err)
	}
	resp, err := past.PlanRestore(viewer, &adminpb.PlanRestoreRequest{Group: "g", Target: &adminpb.PlanRestoreRequest_Deleted{Deleted: true}})
	if err != nil || len(resp.GetWarnings()) != 1 {
		t.Fatal(resp, err)
	}
	if _, err := offsets.ApplyOffsets(viewer, resp.GetPlan()); status.Code(err) != codes.PermissionDenied {
		t.Errorf("as a reader: %v", err)
	}
	if _, err := offsets.ApplyOffsets(ops, resp.GetPlan()); err != nil || w.offsets("g") != "orders-0=2 " {
		t.Errorf("as a writer: %v, offsets %s", err, w.offsets("g"))
	}
	events, err := past.ListGroupEvents(viewer, &adminpb.ListGroupEventsRequest{Group: "g", Kinds: []string{"reset"}, Limit: 1})
	if err != nil || len(events.GetEvents()) != 1 || events.GetEvents()[0].GetBy().GetPrincipal() != "Token:ops" {
		t.Error(events, err)
	}
	for _, bad := range []*adminpb.ListGroupEventsRequest{{Limit: -1}, {Limit: maxListed + 1}, {Kinds: []string{""}}} {
		if _, err := past.ListGroupEvents(viewer, bad); status.Code(err) != codes.InvalidArgument {
			t.Errorf("%v: %v", bad, err)
		}
	}
}
