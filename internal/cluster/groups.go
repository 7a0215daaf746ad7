package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// Group is a group at the broker.
type Group struct {
	kmsg.ListGroupsResponseGroup
	Members []string // the ids of the members; set by AddMembers
	Offsets []Offset // set by AddOffsets; sorted, and including negative ones, like Fetched.Offsets
	// ShareLags has the lag for each offset of a share group. It is -1 before Kafka 4.2.
	ShareLags map[entity.TopicPartition]int64
	// OffsetsErr is nil once AddOffsets has read all offsets of the group.
	OffsetsErr error
	// Description is set by AddMembers, unless the group is empty.
	Description Description

	coordinator int // equal for all groups that have the same coordinator; not always a node id
}

// FindGroup returns one group with its type, members and offsets. The type is empty if the broker has no such group.
func FindGroup(ctx context.Context, b Brokers, id string) (*Group, error) {
	p, err := describeFully(ctx, b, id)
	if err != nil {
		return nil, err
	}
	g := &Group{Members: p.MemberIDs(), Description: p.Description()}
	g.Group, g.GroupType = id, p.Type
	return g, AddOffsets(ctx, b, []*Group{g})
}

// AddMembers sets the members of groups that ListGroups has returned. A group gets no Description if the broker refuses to
// describe it, or if its type has changed. AddMembers returns no error in these cases, so that one such group cannot make the
// call fail for all others.
func AddMembers(ctx context.Context, b Brokers, groups []*Group) error {
	for _, batch := range batches(slices.DeleteFunc(slices.Clone(groups), func(g *Group) bool { return g.GroupState == "Empty" })) {
		answers, err := describe(ctx, coordinatorOfBatch(b, batch), batch[0].GroupType, idsOf(batch), false)
		if err != nil && !errors.Is(err, ErrUnsupported) {
			return err
		}
		for _, g := range batch {
			if answer := answers[g.Group]; answer.isShown() {
				g.Members, g.Description = answer.MemberIDs(), answer.Description()
			}
		}
	}
	return nil
}

// AddOffsets sets the committed offsets of groups. If it fails for some groups, it returns one of the errors, and sets OffsetsErr
// of each such group.
func AddOffsets(ctx context.Context, b Brokers, groups []*Group) (failed error) {
	groups = slices.DeleteFunc(slices.Clone(groups), func(g *Group) bool { return g.GroupType == ShareGroup }) // they commit no offsets
	for _, g := range groups {
		g.OffsetsErr = errNotAsked
	}
	for _, batch := range batches(groups) {
		fetched, err := FetchOffsets(ctx, coordinatorOfBatch(b, batch), idsOf(batch), IgnorePending)
		for i, g := range batch {
			g.Offsets, g.OffsetsErr = fetched[i].Offsets, fetched[i].Err
			failed = cmp.Or(failed, g.OffsetsErr)
		}
		if err != nil {
			return err
		}
	}
	return failed
}

var errNotAsked = errors.New("an earlier request for offsets has failed")

func coordinatorOfBatch(b Brokers, batch []*Group) kmsg.Requestor {
	return CoordinatorOf(b, entity.Name{Kind: entity.Group, ID: batch[0].Group})
}

// batches splits groups so that each part fits one request: its groups have the same coordinator and type.
func batches(groups []*Group) (parts [][]*Group) {
	const most = 200
	type key struct {
		coordinator int
		groupType   string
	}
	open := map[key]int{}
	for _, g := range groups {
		k := key{g.coordinator, g.GroupType}
		if i, ok := open[k]; !ok || len(parts[i]) == most {
			open[k], parts = len(parts), append(parts, nil)
		}
		parts[open[k]] = append(parts[open[k]], g)
	}
	return parts
}

func idsOf(groups []*Group) (ids []string) {
	for _, g := range groups {
		ids = append(ids, g.Group)
	}
	return ids
}
