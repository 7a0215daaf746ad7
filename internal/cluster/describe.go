package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// Description is the broker's description of a group.
type Description struct {
	Type string // "classic", "consumer", "streams" or "share"
	// Group points to the group's entry in the broker's response, such as a kmsg.ConsumerGroupDescribeResponseGroup.
	Group any
}

// DescribeGroup returns kerr.GroupIDNotFound if the broker has no such group.
func DescribeGroup(ctx context.Context, b Brokers, id string) (Description, error) {
	p, err := describeFully(ctx, b, id)
	switch {
	case err != nil:
		return Description{}, err
	case !p.Exists():
		return Description{}, kerr.GroupIDNotFound
	}
	return p.Description(), nil
}

// DescribeGroups describes several groups with few requests. The result is fit for AddOffsets. It omits each group that is missing
// or has an error: DescribeGroup tells why.
func DescribeGroups(ctx context.Context, b Brokers, ids []string) (described []*Group) {
	ids = slices.Compact(slices.Sorted(slices.Values(ids)))
	coordinators, _ := New(b).Locate(ctx, entity.Group, ids) // empty after an error
	var located []*Group
	for i, c := range coordinators {
		if c.ErrorCode == 0 {
			located = append(located, &Group{Group: ids[i], coordinator: int(c.NodeID)})
		}
	}
	for _, batch := range batches(located) {
		presences, _ := Presences(ctx, coordinatorOfBatch(b, batch), idsOf(batch), Query{Depth: AllMembers}) // each entry has its own error
		for i, g := range batch {
			if p := presences[i]; p.Err == nil && p.element != nil {
				g.GroupType, g.Members, g.Description = p.Type, p.MemberIDs(), p.Description()
				described = append(described, g)
			}
		}
	}
	return described
}

var errUndescribed = errors.New("the broker has the group, but does not describe it: try again, because its type may just have changed")

// describeFully describes a group. It fails if the group exists but its type or its members are unknown.
func describeFully(ctx context.Context, b Brokers, id string) (Presence, error) {
	p, err := PresenceOf(ctx, CoordinatorOf(b, entity.Name{Kind: entity.Group, ID: id}), id, Query{Depth: AllMembers})
	switch {
	case err != nil:
		return Presence{}, err
	case p.HidesMembers:
		return Presence{}, kerr.TopicAuthorizationFailed
	case p.Type == OtherGroup:
		return Presence{}, errUndescribed
	}
	return p, nil
}

// describedGroup is one group in a response to DescribeGroups, or to its counterpart for consumer, streams or share groups.
type describedGroup struct {
	Presence // valid if isShown
	code     int16
	message  *string
}

// isShown reports whether the group exists with the requested type. Before Kafka 4.0, DescribeGroups returns no error for a
// missing group, but the state Dead.
func (d describedGroup) isShown() bool { return d.code == 0 && d.State != "Dead" }

func (d describedGroup) hasMessage(suffix string) bool {
	return d.message != nil && strings.HasSuffix(*d.message, suffix)
}

// describe sends the request that describes groups of one type, and returns the answers by id.
func describe(ctx context.Context, broker kmsg.Requestor, groupType string, ids []string, withRights bool) (map[string]describedGroup, error) {
	resp, err := broker.Request(ctx, describeRequest(groupType, ids, withRights))
	if err != nil {
		return nil, err
	}
	found := make(map[string]describedGroup, len(ids))
	switch resp := resp.(type) {
	case *kmsg.DescribeGroupsResponse:
		for i, g := range resp.Groups {
			p := Presence{Type: ClassicGroup, State: g.State, ProtocolType: g.ProtocolType, operations: g.AuthorizedOperations, element: &resp.Groups[i]}
			for _, m := range g.Members {
				p.Members = append(p.Members, Identity{m.MemberID, m.InstanceID})
			}
			found[g.Group] = describedGroup{p, g.ErrorCode, g.ErrorMessage}
		}
	case *kmsg.ConsumerGroupDescribeResponse:
		for i, g := range resp.Groups {
			p := Presence{Type: ConsumerGroup, State: g.State, Epoch: g.Epoch, operations: g.AuthorizedOperations, element: &resp.Groups[i]}
			for _, m := range g.Members {
				p.Members = append(p.Members, Identity{m.MemberID, m.InstanceID})
			}
			found[g.Group] = describedGroup{p, g.ErrorCode, g.ErrorMessage}
		}
	case *kmsg.StreamsGroupDescribeResponse:
		for i, g := range resp.Groups {
			p := Presence{Type: StreamsGroup, State: g.State, element: &resp.Groups[i]}
			for _, m := range g.Members {
				p.Members = append(p.Members, Identity{m.MemberID, m.InstanceID})
			}
			found[g.Group] = describedGroup{p, g.ErrorCode, g.ErrorMessage}
		}
	case *kmsg.ShareGroupDescribeResponse:
		for i, g := range resp.Groups {
			p := Presence{Type: ShareGroup, State: g.GroupState, element: &resp.Groups[i]}
			for _, m := range g.Members {
				p.Members = append(p.Members, Identity{MemberID: m.MemberID})
			}
			found[g.GroupID] = describedGroup{p, g.ErrorCode, g.ErrorMessage}
		}
	}
	return found, nil
}

func describeRequest(groupType string, ids []string, withRights bool) kmsg.Request {
	switch groupType {
	case ConsumerGroup:
		return &kmsg.ConsumerGroupDescribeRequest{Groups: ids, IncludeAuthorizedOperations: withRights}
	case StreamsGroup:
		return &kmsg.StreamsGroupDescribeRequest{Groups: ids}
	case ShareGroup:
		return &kmsg.ShareGroupDescribeRequest{GroupIDs: ids}
	}
	return &kmsg.DescribeGroupsRequest{Groups: ids, IncludeAuthorizedOperations: withRights}
}
