package admin

import (
	"cmp"
	"context"
	"slices"

	"github.com/rs/zerolog"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/extras/lags"
	"github.com/kcoord/kcoord/api/admin/internal/extras/plans"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/model/entity"
)

type offsets struct {
	adminpb.UnimplementedOffsetsServer
	inspector *inspect.Inspector
	planner   *plans.Planner
	logs      *lags.Logs
	log       zerolog.Logger
}

// ListOffsets returns the committed offsets of a group, or the partitions of topics.
func (o *offsets) ListOffsets(ctx context.Context, req *adminpb.ListOffsetsRequest) (*adminpb.ListOffsetsResponse, error) {
	if req.GetWithoutGroup() {
		return o.listPartitions(ctx, selectionOf(req.GetPartitions())), nil
	}
	return o.listCommitted(ctx, req)
}

// listPartitions returns those of the wanted partitions that exist at the brokers. The response has no committed offsets, because
// it concerns no group.
func (o *offsets) listPartitions(ctx context.Context, wanted inspect.Selection) *adminpb.ListOffsetsResponse {
	logs, err := o.logs.Ranges(ctx, wanted.Topics())
	var found []lags.Partition
	for i, t := range wanted {
		for n, log := range logs[t.Topic] {
			if wanted[i:i+1].Has(t.Topic, n) {
				found = append(found, lags.Uncommitted(entity.PartitionOf(t.Topic, n), &log))
			}
		}
	}
	slices.SortFunc(found, func(a, b lags.Partition) int { return a.Compare(b.TopicPartition) })
	found = slices.CompactFunc(found, func(a, b lags.Partition) bool { return a.TopicPartition == b.TopicPartition })
	return &adminpb.ListOffsetsResponse{Offsets: partitionOffsets(found), EndsUnknown: errorText(err)}
}

func (o *offsets) listCommitted(ctx context.Context, req *adminpb.ListOffsetsRequest) (*adminpb.ListOffsetsResponse, error) {
	g, err := o.inspector.GroupWithOffsets(ctx, req.GetGroup(), req.GetBroker())
	if inspect.IsAtBroker(err) && !req.GetBroker() {
		return nil, status.Errorf(codes.NotFound, `the broker owns group %q: to list its offsets, set "broker": true in the request`, req.GetGroup())
	}
	if err != nil {
		return nil, err
	}
	o.inspector.CheckNoHiddenOffsets(ctx, g)
	switch {
	case g.BrokerFailure() != nil:
		return nil, g.BrokerFailure()
	case g.Code != 0 && len(g.Offsets) == 0: // groups of unsupported protocols have offsets, but no description
		return nil, inspect.GroupStatus(g.Code, g.ID)
	case g.IsShareGroup():
		return nil, status.Errorf(codes.NotFound, "group %q is a share group, which commits no offsets: kcoord groups describe shows its lag", g.ID)
	}
	wanted := selectionOf(req.GetPartitions())
	committed := slices.DeleteFunc(lags.PartitionsOf(g), func(p lags.Partition) bool { return !p.IsCommitted || !wanted.Has(p.Topic, p.Number) })
	_, err = o.logs.Measure(ctx, committed)
	err = cmp.Or(err, o.logs.ConfirmLosses(ctx, o.inspector, g, committed))
	return &adminpb.ListOffsetsResponse{Offsets: partitionOffsets(committed), EndsUnknown: errorText(err)}, nil
}

func partitionOffsets(partitions []lags.Partition) (all []*adminpb.PartitionOffset) {
	for i := range partitions {
		all = append(all, partitionOffset(&partitions[i]))
	}
	return all
}

func partitionOffset(p *lags.Partition) *adminpb.PartitionOffset {
	m := &adminpb.PartitionOffset{
		Topic: p.Topic, Partition: p.Number, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: validText(p.Metadata),
		Lag: p.Records(), LagSeconds: p.Lag.Seconds(), LostRecords: unlessZero(p.Lost()),
		Unsubscribed: unlessZero(p.IsUnsubscribed), ReadDenied: unlessZero(p.IsReadDenied),
		UnassignedRecords: unlessZero(p.Unassigned()), UnassignedLostRecords: unlessZero(p.UnassignedLost()),
	}
	if p.Log != nil {
		m.StartOffset, m.EndOffset = &p.Log.Start, &p.Log.End
	}
	return m
}
