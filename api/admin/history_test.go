package admin

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// A reader can see which principal has deleted a group, and plan its restore. Only a writer can apply the plan.
func TestRolesInRestore(t *testing.T) {
	w := newHarness(t)
	conn := dial(t, New(Options{Access: testAccess(t), Coordinator: w.node, CurrentNode: always(w.node), Broker: w.apiBroker}))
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
	// This node knows no topic ids, so the plan needs force.
	resp, err := past.PlanRestore(viewer, &adminpb.PlanRestoreRequest{Group: "g", Target: &adminpb.PlanRestoreRequest_Deleted{Deleted: true}, Force: true})
	if err != nil || len(resp.GetWarnings()) != 2 {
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

// TestUndoBesideAnOfflinePartition also has a jump in that partition, which kcoord cannot compare with the log.
func TestUndoBesideAnOfflinePartition(t *testing.T) {
	w := newHarness(t)
	conn := dial(t, New(Options{Coordinator: w.node, CurrentNode: always(w.node), Broker: w.apiBroker}))
	past, offsets := adminpb.NewHistoryClient(conn), adminpb.NewOffsetsClient(conn)
	for _, offset := range []int64{1, 2, 3, 1000, 1001} {
		w.commit("g", 1, offset)
	}
	w.commit("g", 0, 4)
	reset := &adminpb.OffsetsPlan{Group: "g", Changes: []*adminpb.OffsetChange{{Topic: "orders", Current: new(int64(4)), New: new(int64(9))}}}
	if _, err := offsets.ApplyOffsets(t.Context(), reset); err != nil {
		t.Fatal(err)
	}
	w.cluster.ControlKey(kmsg.ListOffsets.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		w.cluster.KeepControl()
		resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		log := kmsg.ListOffsetsResponseTopicPartition{Offset: 10}
		if req.(*kmsg.ListOffsetsRequest).Topics[0].Partitions[0].Timestamp == -2 {
			log.Offset = 2
		}
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "orders", Partitions: []kmsg.ListOffsetsResponseTopicPartition{
			log, {Partition: 1, ErrorCode: kerr.LeaderNotAvailable.Code},
		}}}
		return resp, nil, true
	})
	w.apiBroker.info.Timeout = time.Second

	events, err := past.ListGroupEvents(t.Context(), &adminpb.ListGroupEventsRequest{Group: "g"})
	if err != nil || len(events.GetWarnings()) != 1 {
		t.Errorf("the list does not say that it may lack a jump: %v, %v", events, err)
	}
	resp, err := past.PlanRestore(t.Context(), &adminpb.PlanRestoreRequest{Group: "g", Target: &adminpb.PlanRestoreRequest_Undo{Undo: true}})
	if err != nil || len(resp.GetWarnings()) == 0 {
		t.Fatal(resp, err)
	}
	if _, err := offsets.ApplyOffsets(t.Context(), resp.GetPlan()); err != nil || w.offsets("g") != "orders-0=4 orders-1=1001 " {
		t.Errorf("%v, offsets %s", err, w.offsets("g"))
	}
}
