package offsets

import (
	"context"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

// partlyOffline has an offline partition.
type partlyOffline struct {
	adminpb.UnimplementedOffsetsServer
	applied chan *adminpb.OffsetsPlan
}

func (partlyOffline) PlanOffsets(_ context.Context, req *adminpb.PlanOffsetsRequest) (*adminpb.OffsetsPlan, error) {
	plan := &adminpb.OffsetsPlan{Group: req.GetGroup(), LeftOut: &adminpb.OfflinePartitions{Partitions: []*adminpb.TopicPartitions{{Topic: "orders", Partitions: []int32{1}}}}}
	if req.GetGroup() == "both" {
		plan.Changes = []*adminpb.OffsetChange{{Topic: "orders", New: new(int64(3))}}
	}
	return plan, nil
}

func (partlyOffline) CheckOffsets(context.Context, *adminpb.CheckOffsetsRequest) (*adminpb.CheckOffsetsResponse, error) {
	return &adminpb.CheckOffsetsResponse{}, nil
}

func (s partlyOffline) ApplyOffsets(_ context.Context, plan *adminpb.OffsetsPlan) (*adminpb.ApplyOffsetsResponse, error) {
	s.applied <- plan
	return &adminpb.ApplyOffsetsResponse{}, nil
}

func TestToCurrentLeavesOutMinusOne(t *testing.T) {
	plan := &adminpb.OffsetsPlan{Changes: []*adminpb.OffsetChange{{Current: new(int64(-1)), New: new(int64(20))}, {Current: new(int64(5)), New: new(int64(20))}}}
	if _, err := new(resetCommand).keepCurrent([]*adminpb.OffsetsPlan{plan}); err != nil || len(plan.GetChanges()) != 1 || plan.GetChanges()[0].GetNew() != 5 {
		t.Errorf("%v, %v", plan, err)
	}
}

func TestResetChangesOnlinePartitionsAndFails(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server, applied := grpc.NewServer(), make(chan *adminpb.OffsetsPlan, 2)
	adminpb.RegisterOffsetsServer(server, partlyOffline{applied: applied})
	go func() { _ = server.Serve(l) }()
	defer server.Stop()

	a := &cli.AdminFlags{Admin: l.Addr().String()}
	r := resetCommand{Groups: []string{"both", "offline"}, topicFlags: topicFlags{AllTopics: true}, ToEarliest: true, ChangeFlags: cli.ChangeFlags{DryRun: true}}
	const want = `leaves out the offline partitions orders:1 of group "both", orders:1 of group "offline"`
	if err := r.Run(t.Context(), a); err == nil || !strings.Contains(err.Error(), want) || len(applied) > 0 {
		t.Errorf("the dry run returns %v after %d changes", err, len(applied))
	}
	r.ChangeFlags = cli.ChangeFlags{Yes: true}
	if err := r.Run(t.Context(), a); err == nil || !strings.Contains(err.Error(), want) || len(applied) != 1 {
		t.Errorf("the reset returns %v after %d changes", err, len(applied))
	}
}
