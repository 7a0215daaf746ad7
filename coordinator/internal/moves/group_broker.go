package moves

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster"
)

// brokerOf returns the broker that coordinates a group.
func (m *Groups) brokerOf(id string) cluster.RequestorFunc {
	return func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		resp, err := m.Owners.Cluster.Coordinator(ctx, groupName(id), req)
		if err != nil {
			return nil, explainGroup(err)
		}
		return resp, nil
	}
}

// check returns the error for a code of the broker, unless it is one of the expected ones.
func check(code int16, expected ...*kerr.Error) error {
	if code == 0 || slices.Contains(expected, kerr.TypedErrorForCode(code)) {
		return nil
	}
	return explainGroup(kerr.ErrorForCode(code))
}

func explainGroup(err error) error {
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		return errors.New("kcoord's account lacks the right Read on this group: run kcoord check, which shows how to grant it")
	}
	return fmt.Errorf("asking the broker: %w", err)
}

// describe returns a classic group at the broker. The state of all other groups is Dead.
func (m *Groups) describe(ctx context.Context, id string) (kmsg.DescribeGroupsResponseGroup, error) {
	resp, err := (&kmsg.DescribeGroupsRequest{Groups: []string{id}}).RequestWith(ctx, m.brokerOf(id))
	if err != nil || len(resp.Groups) == 0 || resp.Groups[0].ErrorCode == kerr.GroupIDNotFound.Code {
		return kmsg.DescribeGroupsResponseGroup{State: "Dead"}, err
	}
	return resp.Groups[0], check(resp.Groups[0].ErrorCode)
}

// checkNoOffsets fails if the broker serves offsets of a group that has no records. The broker leaves out the topics that
// kcoord's account may not describe.
func (m *Groups) checkNoOffsets(ctx context.Context, id string) error {
	req := &kmsg.OffsetFetchRequest{Group: id, Groups: []kmsg.OffsetFetchRequestGroup{{Group: id, MemberEpoch: -1}}}
	resp, err := req.RequestWith(ctx, m.brokerOf(id))
	if err != nil {
		return err
	}
	code, topics := resp.ErrorCode, len(resp.Topics)
	if len(resp.Groups) > 0 {
		code, topics = resp.Groups[0].ErrorCode, len(resp.Groups[0].Topics)
	}
	if topics > 0 { // its first commit may just have arrived
		return notYet{errors.New("its partition of " + txn.OffsetsTopic + " lacks its offsets: try again, or copy them with kcoord offsets import")}
	}
	return check(code)
}

// errNoConsumerGroups means that the broker does not serve the protocol of KIP-848.
var errNoConsumerGroups = errors.New("the broker does not serve the consumer protocol: set group.protocol=classic in the members first")

// consumerMembers returns the members of a consumer group at the broker.
func (m *Groups) consumerMembers(ctx context.Context, id string) ([]kmsg.ConsumerGroupDescribeResponseGroupMember, error) {
	resp, err := (&kmsg.ConsumerGroupDescribeRequest{Groups: []string{id}}).RequestWith(ctx, m.brokerOf(id))
	switch {
	case errors.Is(err, cluster.ErrUnsupported):
		return nil, errNoConsumerGroups
	case err != nil || len(resp.Groups) == 0:
		return nil, err
	case resp.Groups[0].ErrorCode == kerr.UnsupportedVersion.Code:
		return nil, errNoConsumerGroups
	}
	return resp.Groups[0].Members, check(resp.Groups[0].ErrorCode, kerr.GroupIDNotFound)
}

// checkRight fails unless the account may remove members and commit offsets. A heartbeat without a member changes nothing.
func (m *Groups) checkRight(ctx context.Context, id string) error {
	resp, err := (&kmsg.HeartbeatRequest{Group: id, Generation: -1}).RequestWith(ctx, m.brokerOf(id))
	if err != nil || resp.ErrorCode != kerr.GroupAuthorizationFailed.Code {
		return err
	}
	return check(resp.ErrorCode)
}

// removeMembers removes all members of a group at the broker.
func (m *Groups) removeMembers(ctx context.Context, id string) error {
	classic, err := m.describe(ctx, id)
	if err != nil {
		return err
	}
	leave := &kmsg.LeaveGroupRequest{Group: id}
	add := func(member string, instance *string) {
		leave.Members = append(leave.Members, kmsg.LeaveGroupRequestMember{MemberID: member, InstanceID: instance, Reason: new("kcoord has taken the group")})
	}
	for _, mb := range classic.Members {
		add(mb.MemberID, mb.InstanceID)
	}
	if classic.State == "Dead" {
		members, err := m.consumerMembers(ctx, id)
		if err != nil && !errors.Is(err, errNoConsumerGroups) {
			return err
		}
		for _, mb := range members {
			add(mb.MemberID, mb.InstanceID)
		}
	}
	if len(leave.Members) == 0 {
		return nil
	}
	resp, err := leave.RequestWith(ctx, m.brokerOf(id))
	if err != nil {
		return err
	}
	return check(resp.ErrorCode, kerr.UnknownMemberID) // a member that is gone already is no problem
}

// transactionalIDs returns the ids under which the brokers know some producers.
func (m *Groups) transactionalIDs(ctx context.Context, producers []int64) (ids []string, err error) {
	if len(producers) == 0 {
		return nil, nil
	}
	req := kmsg.NewPtrListTransactionsRequest()
	req.ProducerIDFilters = producers
	all, err := m.Owners.Cluster.Each(ctx, req)
	if err != nil && !errors.Is(err, cluster.ErrUnsupported) { // kcoord takes an old broker's ids at their first use
		return nil, explainGroup(err)
	}
	ids = cluster.ListedIDs(all...)
	slices.Sort(ids)
	return ids, nil
}
