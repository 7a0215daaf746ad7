package inspect

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/internal/topicinfo"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// Group describes a group that kcoord or the broker coordinates.
type Group struct {
	ID, Type string
	cluster.Membership
	// IsAtBroker means that the broker coordinates this group id, whether or not the group exists there.
	IsAtBroker bool
	// Code is Kafka's error code if the group is missing or cannot be read. Problem then says why.
	Code    int16
	Problem string

	Offsets  []cluster.Offset        // sorted; set by AddOffsets
	Consumer *group.ConsumerObserved // nil unless Type is "consumer"

	// The Offsets of a share group are its start offsets. ShareProblem says why they are unknown, or is nil.
	ShareLags    map[entity.TopicPartition]int64 // see cluster.Group
	ShareProblem error

	// LastCommit and Rebalance are set only for kcoord's groups, because the broker does not report them.
	LastCommit time.Time
	Rebalance  group.Rebalance

	listed *cluster.Group // the broker's entry for the group; nil unless the group came from a list of the broker's groups
}

// IsMissing reports whether the group's owner does not have it.
func (g *Group) IsMissing() bool { return g.Code == kerr.GroupIDNotFound.Code }

// IsShareGroup reports whether the group is a share group. Those commit no offsets.
func (g *Group) IsShareGroup() bool { return g.Type == cluster.ShareGroup }

// HidesMembers reports whether the broker has listed the group with members, but has not described them.
func (g *Group) HidesMembers() bool {
	return g.listed != nil && g.listed.GroupState != "Empty" && g.listed.Description.Group == nil
}

// BrokerFailure returns an error if the broker could not be asked for the group.
func (g *Group) BrokerFailure() error {
	if !g.IsAtBroker || g.Code == 0 || g.IsMissing() {
		return nil
	}
	return status.Errorf(codes.Unavailable, "the broker owns group %q, and %s", g.ID, g.Problem)
}

// Subscription tells which topics the group reads.
func (g *Group) Subscription() lag.Subscription { return lag.SubscriptionOf(g.Readers()) }

// Group returns a group without its offsets. If the broker owns the group and mayAskBroker is false, it returns an AtBrokerError.
func (in *Inspector) Group(ctx context.Context, id string, mayAskBroker bool) (*Group, error) {
	o, err := AskGroup[group.Observed](ctx, in.Coordinator, group.Observe{Group: id})
	if err == nil {
		return OwnGroup(o), nil
	}
	if b := in.Brokers(); IsAtBroker(err) && b != nil && mayAskBroker {
		return GroupAtBroker(ctx, b, id), nil
	}
	return nil, err
}

// GroupWithOffsets calls Group and AddOffsets.
func (in *Inspector) GroupWithOffsets(ctx context.Context, id string, mayAskBroker bool) (*Group, error) {
	g, err := in.Group(ctx, id, mayAskBroker)
	if err != nil {
		return nil, err
	}
	g.ID = id // the shard's response omits an invalid id
	return g, in.AddOffsets(ctx, g)
}

// OwnGroup converts a group of kcoord.
func OwnGroup(o group.Observed) *Group {
	d := cluster.Description{Group: o.DescribeGroupsResponseGroup}
	if o.Consumer != nil {
		d.Group = o.Consumer.ConsumerGroupDescribeResponseGroup
	}
	g := &Group{ID: o.Group, Type: o.Type, Membership: d.Membership(), Consumer: o.Consumer, LastCommit: o.LastCommit, Rebalance: o.Rebalance}
	g.Generation = o.Generation
	for i, m := range o.Members { // a consumer group has both descriptions, in the same order
		g.Members[i].RawAssignment = m.MemberAssignment
	}
	if e := kerr.TypedErrorForCode(o.ErrorCode); e != nil {
		g.Code, g.Problem = o.ErrorCode, e.Message
	}
	return g
}

// GroupAtBroker asks the broker to describe a group. It does not fetch the offsets. If the request fails, the error is in the
// result's fields Code and Problem.
func GroupAtBroker(ctx context.Context, b cluster.Brokers, id string) *Group {
	ctx, cancel := context.WithTimeout(ctx, topicinfo.Timeout)
	defer cancel()
	d, err := cluster.DescribeGroup(ctx, b, id)
	g := brokersGroup(id, d)
	if err != nil {
		g.fail(err)
	}
	return g
}

func brokersGroup(id string, d cluster.Description) *Group {
	g := &Group{ID: id, Type: d.Type, Membership: d.Membership(), IsAtBroker: true}
	slices.SortFunc(g.Members, func(a, b cluster.Member) int { return cmp.Compare(a.ID, b.ID) })
	if c, isConsumer := d.Group.(*kmsg.ConsumerGroupDescribeResponseGroup); isConsumer {
		g.Consumer = &group.ConsumerObserved{ConsumerGroupDescribeResponseGroup: c}
	}
	return g
}

// fail records an error and clears the other fields, so that callers cannot use a partial answer.
func (g *Group) fail(err error) {
	*g = Group{ID: g.ID, IsAtBroker: true, Code: kerr.CoordinatorNotAvailable.Code, Problem: topicinfo.Explain(err).Error()}
	g.State, g.Generation = "Unknown", -1
	if e, is := errors.AsType[*kerr.Error](err); is {
		g.Code = e.Code
	}
	if g.IsMissing() {
		g.State, g.Problem = "Dead", kerr.GroupIDNotFound.Message
	}
}

// AddOffsets reads the committed offsets of a group. A failure of the broker becomes the group's Code and Problem.
func (in *Inspector) AddOffsets(ctx context.Context, g *Group) (err error) {
	if !g.IsAtBroker {
		g.Offsets, err = OwnOffsets(ctx, in.Coordinator, g.ID)
		return err
	}
	b := in.Brokers()
	if b == nil {
		return AtBrokerError{ID: g.ID}
	}
	g.addBrokerOffsets(ctx, b)
	return nil
}

func (g *Group) addBrokerOffsets(ctx context.Context, b cluster.Brokers) {
	if g.Code != 0 {
		return
	}
	if g.IsShareGroup() {
		g.addShareOffsets(ctx, b)
		return
	}
	var err error
	if g.Offsets, err = OffsetsAtBroker(ctx, b, g.ID); err != nil {
		g.fail(err)
	}
}

// OffsetsAtBroker returns the sorted offsets that the broker has for a group.
func OffsetsAtBroker(ctx context.Context, b cluster.Brokers, id string) ([]cluster.Offset, error) {
	ctx, cancel := context.WithTimeout(ctx, topicinfo.Timeout)
	defer cancel()
	g := &cluster.Group{ListGroupsResponseGroup: kmsg.ListGroupsResponseGroup{Group: id}}
	err := cluster.AddOffsets(ctx, b, []*cluster.Group{g})
	return withoutNegative(g.Offsets), err
}

// withoutNegative drops negative offsets, which tools commit to mean "no offset".
func withoutNegative(offsets []cluster.Offset) []cluster.Offset {
	return slices.DeleteFunc(offsets, func(o cluster.Offset) bool { return o.Offset < 0 })
}

// OwnOffsets returns the sorted offsets of a group of kcoord.
func OwnOffsets(ctx context.Context, c Coordinator, id string) ([]cluster.Offset, error) {
	return ownOffsets(ctx, c, id, nil)
}

func ownOffsets(ctx context.Context, c Coordinator, id string, verified group.VerifiedTopics) (offsets []cluster.Offset, _ error) {
	req := fetchAll(id)
	req.Verified = verified
	resp, err := AskGroup[*kmsg.OffsetFetchResponseGroup](ctx, c, req)
	if err != nil {
		return nil, err
	}
	if resp.ErrorCode != 0 {
		return nil, GroupStatus(resp.ErrorCode, id)
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			offsets = append(offsets, cluster.Offset{Topic: t.Topic, Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: *p.Metadata})
		}
	}
	return offsets, nil
}
