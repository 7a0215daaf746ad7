package cluster

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// Offset is a group's offset for a partition.
type Offset struct {
	Topic                  string
	Partition, LeaderEpoch int32
	Offset                 int64
	Metadata               string
}

// TopicPartition returns the partition of the offset.
func (o Offset) TopicPartition() entity.TopicPartition {
	return entity.PartitionOf(o.Topic, o.Partition)
}

// ByPartition sorts offsets by topic, and then by partition.
func ByPartition(a, b Offset) int { return a.TopicPartition().Compare(b.TopicPartition()) }

// Fetched is a coordinator's answer about the offsets of a group. A missing group has no offsets and no error.
type Fetched struct {
	// Offsets is sorted, and nil after an error. It includes the negative offsets that clients have committed, although
	// consumers ignore those. The broker omits the topics that the account may not describe; see CheckNoneHidden.
	Offsets []Offset
	Err     error
}

// Stability selects the answer for a group that has pending offsets of an open transaction.
type Stability bool

const (
	// IgnorePending returns the committed offsets, and ignores the pending offsets of open transactions.
	IgnorePending Stability = false
	// RequireStable makes the fetch fail with kerr.UnstableOffsetCommit if an open transaction would replace a committed offset.
	RequireStable Stability = true
)

const (
	firstBatchedFetch = 8 // earlier versions of OffsetFetch have one group
	lastFetchByName   = 9 // later versions have only topic ids
)

// FetchOffsets asks a coordinator for all offsets of some groups. The result has an entry for each id, in the same order.
// If a request fails, FetchOffsets returns its error, and also sets it for each group that has no answer.
func FetchOffsets(ctx context.Context, broker kmsg.Requestor, ids []string, s Stability) ([]Fetched, error) {
	all := make([]Fetched, 0, len(ids))
	for batch := len(ids); len(all) < len(ids); {
		rest := ids[len(all):]
		answers, err := sendFetch(ctx, broker, fetchRequest(rest[:min(batch, len(rest))], s))
		if err != nil {
			return append(all, slices.Repeat([]Fetched{{Err: err}}, len(rest))...), err
		}
		for _, answer := range answers {
			all = append(all, readOffsets(answer))
		}
		batch = len(answers)
	}
	return all, nil
}

// FetchGroup is like FetchOffsets, for one group.
func FetchGroup(ctx context.Context, broker kmsg.Requestor, id string, s Stability) ([]Offset, error) {
	all, _ := FetchOffsets(ctx, broker, []string{id}, s) // the entry has the error
	return all[0].Offsets, all[0].Err
}

// PendingPartitions returns the partitions whose committed offset an open transaction would replace.
func PendingPartitions(ctx context.Context, broker kmsg.Requestor, id string) (pending []entity.TopicPartition, _ error) {
	answers, err := sendFetch(ctx, broker, fetchRequest([]string{id}, RequireStable))
	if err != nil {
		return nil, err
	}
	if err := fetchError(answers[0], kerr.UnstableOffsetCommit.Code); err != nil {
		return nil, err
	}
	for _, t := range answers[0].Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == kerr.UnstableOffsetCommit.Code {
				pending = append(pending, entity.PartitionOf(t.Topic, p.Partition))
			}
		}
	}
	return pending, nil
}

// CheckNoneHidden takes the offsets that the caller expected for a group, but that FetchOffsets did not return. It fails with
// kerr.TopicAuthorizationFailed if kcoord's account may not see the topic of one of them, because the broker omits such offsets.
// The argument missing must be sorted.
func CheckNoneHidden(ctx context.Context, broker kmsg.Requestor, id string, missing []Offset, s Stability) error {
	if len(missing) == 0 {
		return nil
	}
	req := fetchRequest([]string{id}, s)
	for i, o := range missing {
		if i == 0 || o.Topic != missing[i-1].Topic { // one partition per topic is enough, because ACLs apply to whole topics
			addTopic(req, o.Topic, []int32{o.Partition})
		}
	}
	return checkPartitions(ctx, broker, req)
}

// CheckNonePending fails with kerr.UnstableOffsetCommit if an open transaction has an offset for the group. It names all
// partitions of the cluster, because a request for all offsets omits the partitions that have only a pending offset.
func CheckNonePending(ctx context.Context, broker kmsg.Requestor, id string) error {
	all, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, broker)
	if err != nil {
		return err
	}
	req := fetchRequest([]string{id}, RequireStable)
	for _, t := range all.Topics {
		addTopic(req, textOf(t.Topic), convert(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) int32 { return p.Partition }))
	}
	return checkPartitions(ctx, broker, req)
}

// addTopic adds partitions to a request for one group, in the forms of all versions.
func addTopic(req *kmsg.OffsetFetchRequest, topic string, partitions []int32) {
	req.Topics = append(req.Topics, kmsg.OffsetFetchRequestTopic{Topic: topic, Partitions: partitions})
	req.Groups[0].Topics = append(req.Groups[0].Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: topic, Partitions: partitions})
}

// checkPartitions sends a request for one group, and returns the first error of its partitions.
func checkPartitions(ctx context.Context, broker kmsg.Requestor, req *kmsg.OffsetFetchRequest) error {
	answers, err := sendFetch(ctx, broker, req)
	if err != nil {
		return err
	}
	return fetchError(answers[0], kerr.UnknownTopicOrPartition.Code) // ignore deleted topics, which have no offsets
}

func fetchRequest(ids []string, s Stability) *kmsg.OffsetFetchRequest {
	req := &kmsg.OffsetFetchRequest{Version: lastFetchByName, Group: ids[0], RequireStable: s == RequireStable}
	for _, id := range ids {
		req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: id, MemberEpoch: -1})
	}
	return req
}

// sendFetch returns the answers in the order of the request, with nil for a group that the response lacks. Brokers before
// Kafka 3.0 give one answer, for the first group.
func sendFetch(ctx context.Context, broker kmsg.Requestor, req *kmsg.OffsetFetchRequest) ([]*kmsg.OffsetFetchResponseGroup, error) {
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	if req.Version < firstBatchedFetch {
		return []*kmsg.OffsetFetchResponseGroup{new(OnlyGroup(req.Group, resp))}, nil
	}
	byID := make(map[string]*kmsg.OffsetFetchResponseGroup, len(resp.Groups))
	for i := range resp.Groups {
		byID[resp.Groups[i].Group] = &resp.Groups[i]
	}
	answers := make([]*kmsg.OffsetFetchResponseGroup, len(req.Groups))
	for i, asked := range req.Groups {
		answers[i] = byID[asked.Group]
	}
	return answers, nil
}

// readOffsets returns the offsets in a group's answer. It fails if any partition has an error, because the caller would mistake
// the missing offsets for deleted ones.
func readOffsets(answer *kmsg.OffsetFetchResponseGroup) Fetched {
	if err := fetchError(answer); err != nil {
		return Fetched{Err: err}
	}
	var offsets []Offset
	for _, t := range answer.Topics {
		offsets = slices.Grow(offsets, len(t.Partitions))
		for _, p := range t.Partitions {
			o := Offset{Topic: t.Topic, Partition: p.Partition, LeaderEpoch: p.LeaderEpoch, Offset: p.Offset}
			if p.Metadata != nil {
				o.Metadata = *p.Metadata
			}
			offsets = append(offsets, o)
		}
	}
	slices.SortFunc(offsets, ByPartition)
	return Fetched{Offsets: offsets}
}

// fetchError returns the first error of an answer. It skips the partitions that have one of the harmless codes.
func fetchError(answer *kmsg.OffsetFetchResponseGroup, harmless ...int16) error {
	switch {
	case answer == nil:
		return errNoAnswer
	case answer.ErrorCode == kerr.GroupIDNotFound.Code:
		return nil
	case answer.ErrorCode != 0:
		return kerr.ErrorForCode(answer.ErrorCode)
	}
	for _, t := range answer.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 && !slices.Contains(harmless, p.ErrorCode) {
				return partitionError(t.Topic, p.Partition, p.ErrorCode)
			}
		}
	}
	return nil
}

// OnlyGroup converts an OffsetFetch response before version 8, which has one group, to the later form.
func OnlyGroup(group string, resp *kmsg.OffsetFetchResponse) kmsg.OffsetFetchResponseGroup {
	g := kmsg.OffsetFetchResponseGroup{Group: group, ErrorCode: resp.ErrorCode}
	for _, t := range resp.Topics {
		topic := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition(p))
		}
		g.Topics = append(g.Topics, topic)
	}
	return g
}
