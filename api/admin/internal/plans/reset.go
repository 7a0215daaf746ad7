package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/lag"
)

// futureAfter is how far a caller's clock may be ahead.
const futureAfter = 5 * time.Second

const offlineNote = "the log is unknown: the partition is offline, or its broker does not answer"

// offsetsPlanner has the facts that a plan needs.
type offsetsPlanner struct {
	req       *adminpb.PlanOffsetsRequest
	committed map[entity.TopicPartition]int64
	logs      lag.Ranges
	atTime    kadm.ListedOffsets             // the offsets at the requested time, if the target is a timestamp
	logsErr   error                          // why the logs of some partitions are unknown
	offline   map[entity.TopicPartition]bool // existing partitions with an unknown log, if the request allows them
	set       map[entity.TopicPartition]*adminpb.OffsetToSet
}

// PlanOffsets returns the changes that a request would make. It fails if the group has members that prevent them,
// unless the request allows that.
func (o *offsets) PlanOffsets(ctx context.Context, req *adminpb.PlanOffsetsRequest) (*adminpb.OffsetsPlan, error) {
	g, err := readPlanned(ctx, o.coordinator, o.owners, req.GetGroup(), req.GetBroker())
	if err != nil {
		return nil, err
	}
	d := g.Observed
	if err := checkUnused(d); err != nil && !isDeletion(req) && !req.GetAllowMembers() {
		return nil, err
	}
	p, err := o.newPlanner(ctx, req, g.offsets)
	if err != nil {
		return nil, err
	}
	if d.ErrorCode != 0 && len(p.committed) == 0 && (isDeletion(req) || len(p.topics()) == 0) {
		return nil, groupStatus(d.ErrorCode, req.GetGroup())
	}
	if _, isShift := req.GetTarget().(*adminpb.PlanOffsetsRequest_ShiftBy); isShift && isMissing(d) && len(p.committed) == 0 {
		return nil, status.Errorf(codes.FailedPrecondition, "there is no group %q whose offsets could be shifted", req.GetGroup())
	}
	partitions, err := p.partitions()
	if err != nil {
		return nil, err
	}
	plan := &adminpb.OffsetsPlan{Group: req.GetGroup(), State: d.State}
	if isMissing(d) && len(p.committed) == 0 {
		plan.CreatesGroup = new(true)
	}
	if g.isAtBroker {
		markAtBroker(plan)
	}
	for _, tp := range partitions {
		if p.offline[tp] && p.set == nil {
			p.leaveOut(plan, tp)
			continue
		}
		c, err := p.change(tp)
		if err != nil {
			return nil, err
		}
		plan.Changes = append(plan.Changes, c)
	}
	// Ask the group whether it allows the deletion. Its members only protect the offsets of topics that they read.
	if isDeletion(req) && !req.GetAllowMembers() {
		if _, err := o.submit(ctx, plan, true); err != nil {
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

func isMissing(d group.Observed) bool { return d.ErrorCode == kerr.GroupIDNotFound.Code }

func isDeletion(req *adminpb.PlanOffsetsRequest) bool {
	_, ok := req.GetTarget().(*adminpb.PlanOffsetsRequest_Delete)
	return ok
}

func offsetsByPartition(offsets []*adminpb.PartitionOffset) map[entity.TopicPartition]int64 {
	byPartition := make(map[entity.TopicPartition]int64, len(offsets))
	for _, o := range offsets {
		byPartition[entity.PartitionOf(o.Topic, o.Partition)] = o.Offset
	}
	return byPartition
}

// newPlanner collects the facts for a plan from the broker.
func (o *offsets) newPlanner(ctx context.Context, req *adminpb.PlanOffsetsRequest, committed []*adminpb.PartitionOffset) (_ *offsetsPlanner, err error) {
	p := &offsetsPlanner{req: req, committed: offsetsByPartition(committed)}
	topics := p.topics()
	if slices.Contains(topics, "") {
		return nil, status.Error(codes.InvalidArgument, "the name of a topic is empty")
	}
	if isDeletion(req) || len(topics) == 0 {
		return p, nil
	}
	p.logs, p.logsErr = o.broker.sharedRanges.do(ctx, topics, o.broker.logRanges)
	if t, ok := req.GetTarget().(*adminpb.PlanOffsetsRequest_Timestamp); ok {
		if t.Timestamp < 0 { // for brokers, negative times stand for the start and the end of a partition
			return nil, status.Error(codes.InvalidArgument, "the time is before 1970: use earliest instead")
		}
		if ahead := time.Until(time.UnixMilli(t.Timestamp)); ahead > futureAfter && req.GetRefuseFuture() {
			return nil, status.Errorf(codes.InvalidArgument, "the time is %s in the future for kcoord: check the clocks of both machines", ahead.Round(time.Second))
		}
		if p.atTime, err = o.broker.offsetsAt(ctx, t.Timestamp, topics); err != nil {
			p.logsErr = err
		}
		p.logsErr = cmp.Or(p.logsErr, p.errorAtTime())
	}
	switch {
	case p.logsErr != nil && req.GetAllowOffline():
		return p, p.findOffline(ctx, o.broker, topics)
	case p.logsErr != nil && !namesPartitions(req):
		return nil, status.Error(codes.Unavailable, p.logsErr.Error())
	}
	return p, nil
}

// errorAtTime returns the error of an existing partition that the broker could not search for the requested time.
func (p *offsetsPlanner) errorAtTime() (err error) {
	p.atTime.Each(func(found kadm.ListedOffset) {
		if _, exists := p.logs[found.Topic][found.Partition]; exists && found.Err != nil {
			err = found.Err
		}
	})
	return err
}

// findOffline finds the existing partitions whose new offset cannot be computed.
func (p *offsetsPlanner) findOffline(ctx context.Context, b *Broker, names []string) error {
	topics, err := b.topics(ctx, names)
	if err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	_, needsTime := p.req.GetTarget().(*adminpb.PlanOffsetsRequest_Timestamp)
	p.offline = map[entity.TopicPartition]bool{}
	for _, name := range names {
		if err := topics[name].Err; err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return status.Errorf(codes.Unavailable, "%s: %v", name, err)
		}
		for n := range topics[name].Partitions {
			_, hasLog := p.logs[name][n]
			if found, ok := p.atTime.Lookup(name, n); !hasLog || needsTime && (!ok || found.Err != nil) {
				p.offline[entity.PartitionOf(name, n)] = true
			}
		}
	}
	return nil
}

// leaveOut adds a partition to those that a plan leaves out. The calls are sorted.
func (p *offsetsPlanner) leaveOut(plan *adminpb.OffsetsPlan, tp entity.TopicPartition) {
	if plan.LeftOut == nil {
		plan.LeftOut = &adminpb.OfflinePartitions{Cause: errorText(p.logsErr)}
	}
	topics := plan.LeftOut.Partitions
	if len(topics) == 0 || topics[len(topics)-1].Topic != tp.Topic {
		topics = append(topics, &adminpb.TopicPartitions{Topic: tp.Topic})
	}
	last := topics[len(topics)-1]
	last.Partitions, plan.LeftOut.Partitions = append(last.Partitions, tp.Number), topics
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
			topics[tp.Topic] = true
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
func (p *offsetsPlanner) partitions() ([]entity.TopicPartition, error) {
	chosen := map[entity.TopicPartition]bool{}
	switch target := p.req.GetTarget().(type) {
	case nil:
		return nil, status.Error(codes.InvalidArgument, "the plan has no target, such as earliest or latest")
	case *adminpb.PlanOffsetsRequest_Set:
		p.set = map[entity.TopicPartition]*adminpb.OffsetToSet{}
		for _, s := range target.Set.GetOffsets() {
			tp := entity.PartitionOf(s.GetTopic(), s.GetPartition())
			if chosen[tp] || s.GetOffset() < 0 {
				return nil, status.Errorf(codes.InvalidArgument, "%s-%d: give one offset, which is not negative", tp.Topic, tp.Number)
			}
			chosen[tp], p.set[tp] = true, s
		}
	case *adminpb.PlanOffsetsRequest_Delete:
		isWhole := map[string]bool{}
		for _, t := range p.req.GetPartitions() {
			isWhole[t.GetTopic()] = isWhole[t.GetTopic()] || len(t.GetPartitions()) == 0
			for _, n := range t.GetPartitions() {
				if _, ok := p.committed[entity.PartitionOf(t.GetTopic(), n)]; !ok {
					return nil, status.Errorf(codes.NotFound, "group %q has no offset for %s-%d", p.req.GetGroup(), t.GetTopic(), n)
				}
				chosen[entity.PartitionOf(t.GetTopic(), n)] = true
			}
		}
		hasOffsets := map[string]bool{}
		for tp := range p.committed {
			if isWhole[tp.Topic] || len(isWhole) == 0 {
				chosen[tp], hasOffsets[tp.Topic] = true, true
			}
		}
		for _, t := range p.req.GetPartitions() {
			if isWhole[t.GetTopic()] && !hasOffsets[t.GetTopic()] {
				return nil, status.Errorf(codes.NotFound, "group %q has no offsets for topic %q", p.req.GetGroup(), t.GetTopic())
			}
		}
	default:
		p.choose(chosen)
	}
	if len(chosen) == 0 {
		return nil, status.Errorf(codes.NotFound, "group %q has no such offsets", p.req.GetGroup())
	}
	return slices.SortedFunc(maps.Keys(chosen), entity.TopicPartition.Compare), nil
}

// choose adds the partitions of the request to the map chosen. A topic without partitions stands for all its
// partitions. If the request names no topic, choose adds the existing partitions for which the group has offsets.
func (p *offsetsPlanner) choose(chosen map[entity.TopicPartition]bool) {
	offline := map[string][]int32{}
	for tp := range p.offline {
		offline[tp.Topic] = append(offline[tp.Topic], tp.Number)
	}
	for _, t := range p.req.GetPartitions() {
		partitions := t.GetPartitions()
		if len(partitions) == 0 {
			partitions = slices.AppendSeq(offline[t.GetTopic()], maps.Keys(p.logs[t.GetTopic()]))
		}
		if len(partitions) == 0 {
			partitions = []int32{0} // p.change returns an error for it: the topic does not exist
		}
		for _, n := range partitions {
			chosen[entity.PartitionOf(t.GetTopic(), n)] = true
		}
	}
	if len(p.req.GetPartitions()) > 0 {
		return
	}
	for tp := range p.committed {
		if _, exists := p.logs[tp.Topic][tp.Number]; exists || p.offline[tp] {
			chosen[tp] = true
		}
	}
}

// change plans the new offset of one partition.
func (p *offsetsPlanner) change(tp entity.TopicPartition) (*adminpb.OffsetChange, error) {
	c := &adminpb.OffsetChange{Topic: tp.Topic, Partition: tp.Number}
	current, isCommitted := p.committed[tp]
	if isCommitted {
		c.Current = &current
	}
	if isDeletion(p.req) {
		return c, nil
	}
	log, exists := p.logs[tp.Topic][tp.Number]
	switch {
	case exists, p.offline[tp]:
	case p.logsErr != nil && p.offline == nil:
		return nil, status.Errorf(codes.Unavailable, "%s-%d: %v", tp.Topic, tp.Number, p.logsErr)
	case p.logs[tp.Topic] == nil:
		return nil, status.Errorf(codes.NotFound, "the broker has no topic %q", tp.Topic)
	default:
		return nil, status.Errorf(codes.NotFound, "the broker has no partition %s-%d", tp.Topic, tp.Number)
	}
	switch target := p.req.GetTarget().(type) {
	case *adminpb.PlanOffsetsRequest_Earliest:
		c.New = new(log.Start)
	case *adminpb.PlanOffsetsRequest_Latest:
		c.New = new(log.End)
	case *adminpb.PlanOffsetsRequest_Offset:
		c.New, c.Note = nearest(log, target.Offset)
	case *adminpb.PlanOffsetsRequest_Timestamp:
		found, ok := p.atTime.Lookup(tp.Topic, tp.Number)
		if !ok || found.Err != nil {
			return nil, status.Errorf(codes.Unavailable, "%s-%d: %v", tp.Topic, tp.Number, cmp.Or(found.Err, p.logsErr))
		}
		// The log was read before the search, so its end skips no record that has arrived since.
		c.New, _ = nearest(log, found.Offset)
		if found.Offset < 0 || found.Offset >= log.End {
			c.New, c.Note = new(log.End), "no record since that time"
		}
	case *adminpb.PlanOffsetsRequest_ShiftBy:
		if !isCommitted || current < 0 { // tools commit -1 for "no offset"
			return nil, status.Errorf(codes.FailedPrecondition, "group %q has no offset for %s-%d that could be shifted", p.req.GetGroup(), tp.Topic, tp.Number)
		}
		c.New, c.Note = nearest(log, shift(current, target.ShiftBy))
	case *adminpb.PlanOffsetsRequest_Set:
		// Use exactly the requested offset. The note warns if the log does not contain it.
		s := p.set[tp]
		c.Note = noteOn(p.logs, tp, s.GetOffset())
		c.New, c.LeaderEpoch, c.Metadata = &s.Offset, s.LeaderEpoch, s.GetMetadata()
	}
	return c, nil
}

// noteOn returns the note for an exact offset in an existing partition.
func noteOn(logs lag.Ranges, tp entity.TopicPartition, offset int64) string {
	log, isKnown := logs[tp.Topic][tp.Number]
	if !isKnown {
		return offlineNote
	}
	_, note := nearest(log, offset)
	return note
}

// nearest returns the offset in the log that is nearest to the given one, and a note if they differ. Kafka's tool
// chooses the same offset.
func nearest(r lag.Range, offset int64) (*int64, string) {
	switch {
	case offset < r.Start:
		return new(r.Start), fmt.Sprintf("requested offset %d is before the log", offset)
	case offset > r.End:
		return new(r.End), fmt.Sprintf("requested offset %d is after the log", offset)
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
