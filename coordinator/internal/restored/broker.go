package restored

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/internal/mirror"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/entity"
)

// groupAtBroker returns the sorted offsets of a group at the broker, unless the group is in use there. The clients of a
// known bypass do not count as a use.
func (c *Comparer) groupAtBroker(ctx context.Context, name entity.Name, own ownGroup) (there []cluster.Offset, isInUse bool, err error) {
	broker, err := c.coordinatorOf(ctx, name)
	if broker == nil {
		return nil, false, err
	}
	// The members come first, because a member that leaves in between has committed before.
	wasBypassed := mirror.WasBypassed(own.Record)
	if isInUse, err = hasMembers(ctx, broker, name); isInUse && !wasBypassed || err != nil {
		return nil, isInUse, err
	}
	there, err = fetch(ctx, broker, name, nil, !wasBypassed)
	if err == nil {
		// The broker silently leaves out the topics that the account may not describe, unless the request names them.
		if missing := slices.DeleteFunc(slices.Clone(own.offsets), func(o cluster.Offset) bool { return offsetIn(there, o) >= 0 }); len(missing) > 0 {
			_, err = fetch(ctx, broker, name, missing, !wasBypassed)
		}
	}
	if errors.Is(err, kerr.UnstableOffsetCommit) {
		return nil, true, nil
	}
	return there, false, err
}

// hasMembers reports whether a group has members at the broker, or is of a type that only the broker serves.
func hasMembers(ctx context.Context, broker kmsg.Requestor, name entity.Name) (bool, error) {
	classic, err := (&kmsg.DescribeGroupsRequest{Groups: []string{name.ID}}).RequestWith(ctx, broker)
	if err != nil || len(classic.Groups) != 1 {
		return false, cmp.Or(err, errNoAnswer)
	}
	g := classic.Groups[0]
	if g.ErrorCode != kerr.GroupIDNotFound.Code && (g.ErrorCode != 0 || g.State != "Dead") {
		return len(g.Members) > 0, kerr.ErrorForCode(g.ErrorCode)
	}
	consumer, err := (&kmsg.ConsumerGroupDescribeRequest{Groups: []string{name.ID}}).RequestWith(ctx, broker)
	if errors.Is(err, cluster.ErrUnsupported) {
		return false, nil
	} else if err != nil || len(consumer.Groups) != 1 {
		return false, cmp.Or(err, errNoAnswer)
	}
	switch code := consumer.Groups[0].ErrorCode; code {
	case kerr.GroupIDNotFound.Code, kerr.UnsupportedVersion.Code: // Kafka 3 announces the API even if it is off
		return g.ErrorMessage != nil && strings.HasSuffix(*g.ErrorMessage, " is not a classic group."), nil
	case kerr.TopicAuthorizationFailed.Code: // for a topic in a member's assignment
		return true, nil
	default:
		isClient := func(m kmsg.ConsumerGroupDescribeResponseGroupMember) bool { return !mirror.IsVisitor(m.MemberID) }
		return slices.ContainsFunc(consumer.Groups[0].Members, isClient), kerr.ErrorForCode(code)
	}
}

// lastWithNames is the last version of OffsetFetch that has the names of topics.
const lastWithNames = 9

// fetch returns the broker's offsets for the partitions in a sorted list, or for all if the list is nil.
func fetch(ctx context.Context, broker kmsg.Requestor, name entity.Name, only []cluster.Offset, requireStable bool) (offsets []cluster.Offset, err error) {
	req := &kmsg.OffsetFetchRequest{
		Version: lastWithNames, RequireStable: requireStable, Group: name.ID, Groups: []kmsg.OffsetFetchRequestGroup{{Group: name.ID, MemberEpoch: -1}},
	}
	for i, o := range only {
		if i == 0 || o.Topic != only[i-1].Topic { // one partition shows the right on its topic
			req.Topics = append(req.Topics, kmsg.OffsetFetchRequestTopic{Topic: o.Topic, Partitions: []int32{o.Partition}})
			req.Groups[0].Topics = append(req.Groups[0].Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: o.Topic, Partitions: []int32{o.Partition}})
		}
	}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	note := func(code int16) {
		if code != kerr.GroupIDNotFound.Code && code != kerr.UnknownTopicOrPartition.Code {
			err = cmp.Or(err, kerr.ErrorForCode(code))
		}
	}
	if req.Version < 8 {
		resp.Groups = []kmsg.OffsetFetchResponseGroup{cluster.OnlyGroup(name.ID, resp)}
	}
	if len(resp.Groups) != 1 {
		return nil, errNoAnswer
	}
	note(resp.Groups[0].ErrorCode)
	for _, t := range resp.Groups[0].Topics {
		for _, p := range t.Partitions {
			note(p.ErrorCode)
			if p.ErrorCode == 0 && p.Offset >= 0 {
				offsets = append(offsets, cluster.Offset{
					Topic: t.Topic, Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: *cmp.Or(p.Metadata, new("")),
				})
			}
		}
	}
	slices.SortFunc(offsets, cluster.ByPartition)
	return offsets, err
}
