package admin

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/entity"
)

type offsets struct {
	adminpb.UnimplementedOffsetsServer
	coordinator Coordinator
	owners      owners
	node        func() *coordinator.Node
	broker      *Broker
	log         zerolog.Logger
	watchesOnly bool
	renewals    sync.Map // by group: a time.Time, see noteRenewal
}

// partitionSet contains partitions by topic.
type partitionSet map[string]map[int32]bool

func (s partitionSet) add(topic string, partition int32) {
	if s[topic] == nil {
		s[topic] = map[int32]bool{}
	}
	s[topic][partition] = true
}

// ListOffsets returns the committed offsets of a group, or the partitions of topics.
func (o *offsets) ListOffsets(ctx context.Context, req *adminpb.ListOffsetsRequest) (*adminpb.ListOffsetsResponse, error) {
	if req.GetWithoutGroup() {
		return o.listPartitions(ctx, req.GetPartitions()), nil
	}
	return o.listCommitted(ctx, req)
}

// listPartitions returns the wanted partitions that the brokers have. The result depends on no group's owner or state.
func (o *offsets) listPartitions(ctx context.Context, wanted []*adminpb.TopicPartitions) *adminpb.ListOffsetsResponse {
	resp := &adminpb.ListOffsetsResponse{}
	found := map[entity.TopicPartition]*adminpb.PartitionOffset{}
	var topics []string
	for _, t := range wanted {
		topics = append(topics, t.GetTopic())
	}
	logs, err := o.broker.logRanges(ctx, topics)
	if err != nil {
		resp.EndsUnknown = err.Error()
	}
	for i, topic := range topics {
		for n, log := range logs[topic] {
			if isWanted(wanted[i:i+1], topic, n) {
				found[entity.PartitionOf(topic, n)] = &adminpb.PartitionOffset{Topic: topic, Partition: n, Offset: -1, LeaderEpoch: -1, StartOffset: &log.Start, EndOffset: &log.End}
			}
		}
	}
	for _, tp := range slices.SortedFunc(maps.Keys(found), entity.TopicPartition.Compare) {
		resp.Offsets = append(resp.Offsets, found[tp])
	}
	return resp
}

func (o *offsets) listCommitted(ctx context.Context, req *adminpb.ListOffsetsRequest) (*adminpb.ListOffsetsResponse, error) {
	d, err := askGroup[group.Observed](ctx, o.coordinator, group.Observe{Group: req.GetGroup()})
	if b := o.owners.brokers(); isAtBroker(err) && b != nil && req.GetBroker() {
		return o.listAtBroker(ctx, b, req)
	} else if err != nil {
		return nil, err
	}
	committed, err := committedOffsets(ctx, o.coordinator, req.GetGroup(), req.GetPartitions())
	if err != nil {
		return nil, err
	}
	if len(committed) == 0 && d.ErrorCode != 0 { // groups of unsupported protocols have offsets, but no description
		return nil, groupStatus(d.ErrorCode, req.GetGroup())
	}
	subscriptionOf(described(d), d.Members).mark(committed)
	return &adminpb.ListOffsetsResponse{Offsets: committed, EndsUnknown: addLogRanges(ctx, o.broker, committed)}, nil
}

func (o *offsets) listAtBroker(ctx context.Context, b cluster.Brokers, req *adminpb.ListOffsetsRequest) (*adminpb.ListOffsetsResponse, error) {
	id := req.GetGroup()
	d := o.owners.explainHiddenOffsets(ctx, describeAtBroker(ctx, b, id, true))
	switch {
	case !d.AtBroker:
		return nil, groupStatus(int16(d.ErrorCode), id)
	case d.ErrorCode != 0:
		return nil, status.Errorf(codes.Unavailable, "the broker owns group %q, and %s", id, d.Error)
	case d.Type == "share":
		return nil, status.Errorf(codes.NotFound, "group %q is a share group, which commits no offsets: use kafka-share-groups to see its progress", id)
	}
	committed := slices.DeleteFunc(d.Offsets, func(p *adminpb.PartitionOffset) bool { return !isWanted(req.GetPartitions(), p.Topic, p.Partition) })
	return &adminpb.ListOffsetsResponse{Offsets: committed, EndsUnknown: addLogRanges(ctx, o.broker, committed)}, nil
}

// committedOffsets returns the offsets of a group for the wanted partitions, without log ranges and lags.
func committedOffsets(ctx context.Context, c Coordinator, id string, wanted []*adminpb.TopicPartitions) ([]*adminpb.PartitionOffset, error) {
	fetched, err := fetchOffsets(ctx, c, id)
	if err != nil {
		return nil, err
	}
	var offsets []*adminpb.PartitionOffset
	for _, t := range fetched.Topics {
		for _, p := range t.Partitions {
			if isWanted(wanted, t.Topic, p.Partition) {
				offsets = append(offsets, &adminpb.PartitionOffset{
					Topic: t.Topic, Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: *p.Metadata,
				})
			}
		}
	}
	return offsets, nil
}

// uncommitted returns the partitions that are assigned to members but have no committed offset.
func uncommitted(members []*adminpb.Member, committed []*adminpb.PartitionOffset) []*adminpb.PartitionOffset {
	seen := map[entity.TopicPartition]bool{}
	for _, o := range committed {
		seen[entity.PartitionOf(o.Topic, o.Partition)] = true
	}
	var missing []*adminpb.PartitionOffset
	for _, p := range assignedExcept(members, seen) {
		missing = append(missing, &adminpb.PartitionOffset{Topic: p.Topic, Partition: p.Number, Offset: -1, LeaderEpoch: -1})
	}
	return missing
}

// assignedExcept returns the sorted partitions that are assigned to members and not in seen. It adds them to seen,
// because a partition can be assigned to two members. It leaves out partitions that cannot exist.
func assignedExcept(members []*adminpb.Member, seen map[entity.TopicPartition]bool) (found []entity.TopicPartition) {
	for _, m := range members {
		for _, t := range m.Assignment {
			for _, p := range t.Partitions {
				if tp := (entity.PartitionOf(t.Topic, p)); p >= 0 && !seen[tp] && entity.IsTopicName(t.Topic) {
					seen[tp], found = true, append(found, tp)
				}
			}
		}
	}
	slices.SortFunc(found, entity.TopicPartition.Compare)
	return found
}

// fetchOffsets returns all offsets of a group, sorted by topic and partition.
func fetchOffsets(ctx context.Context, c Coordinator, id string) (*kmsg.OffsetFetchResponseGroup, error) {
	req := kmsg.NewOffsetFetchRequestGroup()
	req.Group = id
	resp, err := askGroup[*kmsg.OffsetFetchResponseGroup](ctx, c, group.Fetch{OffsetFetchRequestGroup: &req})
	if err != nil {
		return nil, err
	}
	return resp, groupStatus(resp.ErrorCode, id)
}

// isWanted reports whether a request selects a partition. An empty request selects all partitions, and a topic without
// partitions selects all of its partitions.
func isWanted(wanted []*adminpb.TopicPartitions, topic string, partition int32) bool {
	for _, t := range wanted {
		if t.GetTopic() == topic && (len(t.GetPartitions()) == 0 || slices.Contains(t.GetPartitions(), partition)) {
			return true
		}
	}
	return len(wanted) == 0
}
