package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/lag"
)

// offsetsPlanner has the facts that a plan needs.
type offsetsPlanner struct {
	req       *adminpb.PlanOffsetsRequest
	committed map[topicPartition]int64
	logs      lag.Ranges
	atTime    kadm.ListedOffsets // the offsets at the requested time, if the target is a timestamp
	logsErr   error              // why the logs of some partitions are unknown
	set       map[topicPartition]*adminpb.OffsetToSet
}

// PlanOffsets returns the changes that a request would make. It fails if ApplyOffsets would refuse them.
func (o *offsets) PlanOffsets(ctx context.Context, req *adminpb.PlanOffsetsRequest) (*adminpb.OffsetsPlan, error) {
	d, err := askGroup[group.Observed](ctx, o.coordinator, group.Observe{Group: req.GetGroup()})
	if err != nil {
		return nil, err
	}
	if err := checkUnused(d); err != nil && !isDeletion(req) {
		return nil, err
	}
	p, err := o.newPlanner(ctx, req)
	if err != nil {
		return nil, err
	}
	if d.ErrorCode != 0 && len(p.committed) == 0 && (isDeletion(req) || len(p.topics()) == 0) {
		return nil, groupStatus(d.ErrorCode, req.GetGroup())
	}
	partitions, err := p.partitions()
	if err != nil {
		return nil, err
	}
	plan := &adminpb.OffsetsPlan{Group: req.GetGroup(), State: d.State}
	for _, tp := range partitions {
		c, err := p.change(tp)
		if err != nil {
			return nil, err
		}
		plan.Changes = append(plan.Changes, c)
	}
	// Ask the group whether it allows the deletion. Its members only protect the offsets of topics that they read.
	if isDeletion(req) {
		if _, err := o.apply(ctx, plan, true); err != nil {
			return nil, err
		}
	}
	return plan, nil
}

// checkUnused returns an error if a group has members, or if one is about to join.
func checkUnused(d group.Observed) error {
	if len(d.Members) > 0 || d.State != "Empty" && d.ErrorCode == 0 {
		return inUseError(d.Group, d.State, d.Members, nil)
	}
	return nil
}

func isDeletion(req *adminpb.PlanOffsetsRequest) bool {
	_, ok := req.GetTarget().(*adminpb.PlanOffsetsRequest_Delete)
	return ok
}

// newPlanner collects the facts for a plan from the coordinator and the broker.
func (o *offsets) newPlanner(ctx context.Context, req *adminpb.PlanOffsetsRequest) (*offsetsPlanner, error) {
	p := &offsetsPlanner{req: req, committed: map[topicPartition]int64{}}
	fetched, err := fetchOffsets(ctx, o.coordinator, req.GetGroup())
	if err != nil {
		return nil, err
	}
	for _, t := range fetched.Topics {
		for _, c := range t.Partitions {
			p.committed[topicPartition{t.Topic, c.Partition}] = c.Offset
		}
	}
	topics := p.topics()
	if slices.Contains(topics, "") {
		return nil, status.Error(codes.InvalidArgument, "the name of a topic is empty")
	}
	if isDeletion(req) || len(topics) == 0 {
		return p, nil
	}
	p.logs, p.logsErr = o.broker.logRanges(ctx, topics)
	if t, ok := req.GetTarget().(*adminpb.PlanOffsetsRequest_Timestamp); ok {
		if t.Timestamp < 0 { // for brokers, negative times stand for the start and the end of a partition
			return nil, status.Error(codes.InvalidArgument, "the time is before 1970: use earliest instead")
		}
		if p.atTime, err = o.broker.offsetsAt(ctx, t.Timestamp, topics); err != nil {
			p.logsErr = err
		}
	}
	if p.logsErr != nil && !namesPartitions(req) {
		return nil, status.Error(codes.Unavailable, p.logsErr.Error())
	}
	return p, nil
}

// topics returns the topics whose partitions the request may change.
func (p *offsetsPlanner) topics() []string {
	topics := map[string]bool{}
	if set, ok := p.req.GetTarget().(*adminpb.PlanOffsetsRequest_Set); ok {
		for _, s := range set.Set.GetOffsets() {
			topics[s.GetTopic()] = true
		}
		return slices.Sorted(maps.Keys(topics))
	}
	for _, t := range p.req.GetPartitions() {
		topics[t.GetTopic()] = true
	}
	if len(topics) == 0 {
		for tp := range p.committed {
			topics[tp.topic] = true
		}
	}
	return slices.Sorted(maps.Keys(topics))
}

// namesPartitions reports whether a request names each partition. If it does not, the broker must say which partitions
// exist.
func namesPartitions(req *adminpb.PlanOffsetsRequest) bool {
	if _, ok := req.GetTarget().(*adminpb.PlanOffsetsRequest_Set); ok {
		return true
	}
	return len(req.GetPartitions()) > 0 && !slices.ContainsFunc(req.GetPartitions(), func(t *adminpb.TopicPartitions) bool {
		return len(t.GetPartitions()) == 0
	})
}

// partitions returns the partitions to change, sorted.
func (p *offsetsPlanner) partitions() ([]topicPartition, error) {
	chosen := map[topicPartition]bool{}
	switch target := p.req.GetTarget().(type) {
	case nil:
		return nil, status.Error(codes.InvalidArgument, "the plan has no target, such as earliest or latest")
	case *adminpb.PlanOffsetsRequest_Set:
		p.set = map[topicPartition]*adminpb.OffsetToSet{}
		for _, s := range target.Set.GetOffsets() {
			tp := topicPartition{s.GetTopic(), s.GetPartition()}
			if chosen[tp] || s.GetOffset() < 0 {
				return nil, status.Errorf(codes.InvalidArgument, "%s-%d: give one offset, which is not negative", tp.topic, tp.partition)
			}
			chosen[tp], p.set[tp] = true, s
		}
	case *adminpb.PlanOffsetsRequest_Delete:
		for tp := range p.committed {
			if isWanted(p.req.GetPartitions(), tp.topic, tp.partition) {
				chosen[tp] = true
			}
		}
		for _, t := range p.req.GetPartitions() {
			for _, n := range t.GetPartitions() {
				if !chosen[topicPartition{t.GetTopic(), n}] {
					return nil, status.Errorf(codes.NotFound, "group %q has no offset for %s-%d", p.req.GetGroup(), t.GetTopic(), n)
				}
			}
		}
	default:
		p.choose(chosen)
	}
	if len(chosen) == 0 {
		return nil, status.Errorf(codes.NotFound, "group %q has no such offsets", p.req.GetGroup())
	}
	return slices.SortedFunc(maps.Keys(chosen), topicPartition.compare), nil
}

// choose adds the partitions of the request to the map chosen. A topic without partitions stands for all its
// partitions. If the request names no topic, choose adds the existing partitions for which the group has offsets.
func (p *offsetsPlanner) choose(chosen map[topicPartition]bool) {
	for _, t := range p.req.GetPartitions() {
		for _, n := range t.GetPartitions() {
			chosen[topicPartition{t.GetTopic(), n}] = true
		}
		if len(t.GetPartitions()) > 0 {
			continue
		}
		if p.logs[t.GetTopic()] == nil {
			chosen[topicPartition{t.GetTopic(), 0}] = true // p.change returns an error for it: the topic does not exist
		}
		for n := range p.logs[t.GetTopic()] {
			chosen[topicPartition{t.GetTopic(), n}] = true
		}
	}
	if len(p.req.GetPartitions()) > 0 {
		return
	}
	for tp := range p.committed {
		if _, exists := p.logs[tp.topic][tp.partition]; exists {
			chosen[tp] = true
		}
	}
}

// change plans the new offset of one partition.
func (p *offsetsPlanner) change(tp topicPartition) (*adminpb.OffsetChange, error) {
	c := &adminpb.OffsetChange{Topic: tp.topic, Partition: tp.partition}
	current, isCommitted := p.committed[tp]
	if isCommitted {
		c.Current = &current
	}
	if isDeletion(p.req) {
		return c, nil
	}
	log, exists := p.logs[tp.topic][tp.partition]
	if !exists && p.logsErr != nil {
		return nil, status.Errorf(codes.Unavailable, "%s-%d: %v", tp.topic, tp.partition, p.logsErr)
	}
	if p.logs[tp.topic] == nil {
		return nil, status.Errorf(codes.NotFound, "the broker has no topic %q", tp.topic)
	}
	if !exists {
		return nil, status.Errorf(codes.NotFound, "the broker has no partition %s-%d", tp.topic, tp.partition)
	}
	switch target := p.req.GetTarget().(type) {
	case *adminpb.PlanOffsetsRequest_Earliest:
		c.New = &log.Start
	case *adminpb.PlanOffsetsRequest_Latest:
		c.New = &log.End
	case *adminpb.PlanOffsetsRequest_Offset:
		c.New, c.Note = nearest(log, target.Offset)
	case *adminpb.PlanOffsetsRequest_Timestamp:
		found, ok := p.atTime.Lookup(tp.topic, tp.partition)
		if !ok || found.Err != nil {
			return nil, status.Errorf(codes.Unavailable, "%s-%d: %v", tp.topic, tp.partition, cmp.Or(found.Err, p.logsErr))
		}
		c.New, c.Note = nearest(log, found.Offset)
	case *adminpb.PlanOffsetsRequest_ShiftBy:
		if !isCommitted {
			return nil, status.Errorf(codes.FailedPrecondition, "group %q has no offset for %s-%d that could be shifted", p.req.GetGroup(), tp.topic, tp.partition)
		}
		c.New, c.Note = nearest(log, shift(current, target.ShiftBy))
	case *adminpb.PlanOffsetsRequest_Set:
		// Use exactly the requested offset. The note warns if the log does not contain it.
		s := p.set[tp]
		_, c.Note = nearest(log, s.GetOffset())
		c.New, c.LeaderEpoch, c.Metadata = &s.Offset, s.LeaderEpoch, s.GetMetadata()
	}
	return c, nil
}

// nearest returns the offset in the log that is nearest to the given one, and a note if they differ. Kafka's tool
// chooses the same offset.
func nearest(r lag.Range, offset int64) (*int64, string) {
	switch {
	case offset < r.Start:
		return &r.Start, fmt.Sprintf("%d is before the log", offset)
	case offset > r.End:
		return &r.End, fmt.Sprintf("%d is after the log", offset)
	}
	return &offset, ""
}

// shift adds two numbers. If the sum is too large, it returns the highest number.
func shift(from, by int64) int64 {
	if to := from + by; by < 0 || to >= from {
		return to
	}
	return math.MaxInt64
}
