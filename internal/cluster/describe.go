package cluster

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/entity"
)

// groupTypes are the types of Kafka's groups. Each has its own request for descriptions.
var groupTypes = []string{"classic", "consumer", "streams", "share"}

// Description is the broker's description of a group.
type Description struct {
	Type string // "classic", "consumer", "streams" or "share"
	// Group points to the element of the response, such as a kmsg.ConsumerGroupDescribeResponseGroup.
	Group any

	id, state string
	code      int16
	members   []string
}

func (d Description) exists() bool { return d.code == 0 && d.state != "Dead" }

// DescribeGroup returns kerr.GroupIDNotFound if the broker has no such group.
func DescribeGroup(ctx context.Context, b Brokers, id string) (Description, error) {
	for _, groupType := range groupTypes {
		found, err := describe(ctx, b, groupType, []string{id})
		if err != nil {
			return Description{}, err
		}
		for _, d := range found {
			switch {
			case d.exists():
				return d, nil
			case d.code != 0 && d.code != kerr.GroupIDNotFound.Code && d.code != kerr.UnsupportedVersion.Code:
				return Description{}, kerr.ErrorForCode(d.code)
			}
		}
	}
	return Description{}, kerr.GroupIDNotFound
}

// describe asks for groups with the same coordinator. It returns nothing if the broker does not know the type.
func describe(ctx context.Context, b Brokers, groupType string, ids []string) (found []Description, _ error) {
	var req kmsg.Request
	switch groupType {
	case "consumer":
		req = &kmsg.ConsumerGroupDescribeRequest{Groups: ids}
	case "streams":
		req = &kmsg.StreamsGroupDescribeRequest{Groups: ids}
	case "share":
		req = &kmsg.ShareGroupDescribeRequest{GroupIDs: ids}
	default:
		req = &kmsg.DescribeGroupsRequest{Groups: ids}
	}
	resp, err := b.Coordinator(ctx, entity.Name{Kind: entity.Group, ID: ids[0]}, req)
	if err != nil && !errors.Is(err, ErrUnsupported) {
		return nil, err
	}
	add := func(group any, id, state string, code int16, members []string) {
		found = append(found, Description{groupType, group, id, state, code, members})
	}
	switch resp := resp.(type) {
	case *kmsg.DescribeGroupsResponse:
		for _, g := range resp.Groups {
			add(&g, g.Group, g.State, g.ErrorCode, memberIDs(g.Members, func(m kmsg.DescribeGroupsResponseGroupMember) string { return m.MemberID }))
		}
	case *kmsg.ConsumerGroupDescribeResponse:
		for _, g := range resp.Groups {
			add(&g, g.Group, g.State, g.ErrorCode, memberIDs(g.Members, func(m kmsg.ConsumerGroupDescribeResponseGroupMember) string { return m.MemberID }))
		}
	case *kmsg.StreamsGroupDescribeResponse:
		for _, g := range resp.Groups {
			add(&g, g.Group, g.State, g.ErrorCode, memberIDs(g.Members, func(m kmsg.StreamsGroupDescribeResponseGroupMember) string { return m.MemberID }))
		}
	case *kmsg.ShareGroupDescribeResponse:
		for _, g := range resp.Groups {
			add(&g, g.GroupID, g.GroupState, g.ErrorCode, memberIDs(g.Members, func(m kmsg.ShareGroupDescribeResponseGroupMember) string { return m.MemberID }))
		}
	}
	return found, nil
}

func memberIDs[M any](members []M, id func(M) string) []string {
	ids := make([]string, len(members))
	for i, m := range members {
		ids[i] = id(m)
	}
	return ids
}
