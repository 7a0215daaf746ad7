package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Group is a group at the broker.
type Group struct {
	kmsg.ListGroupsResponseGroup
	Members []string                             // their ids; set by AddMembers
	Offsets []kmsg.OffsetFetchResponseGroupTopic // set by AddOffsets
	// OffsetsErr is nil once AddOffsets has read all offsets of the group.
	OffsetsErr error
	// Description is set by AddMembers, unless the group is empty.
	Description Description

	coordinator int // the same number for the groups of one broker
}

// FindGroup returns one group with its type, members and offsets. The type is empty if the broker cannot describe the group.
func FindGroup(ctx context.Context, b Brokers, id string) (*Group, error) {
	g := &Group{ListGroupsResponseGroup: kmsg.ListGroupsResponseGroup{Group: id}}
	for _, groupType := range groupTypes {
		found, err := members(ctx, b, groupType, []string{id})
		if err != nil {
			return nil, err
		}
		if d, ok := found[id]; ok {
			g.GroupType, g.Members = groupType, d.members
			break
		}
	}
	return g, AddOffsets(ctx, b, []*Group{g})
}

// AddMembers sets the members of groups.
func AddMembers(ctx context.Context, b Brokers, groups []*Group) error {
	for _, batch := range batches(slices.DeleteFunc(slices.Clone(groups), func(g *Group) bool { return g.GroupState == "Empty" })) {
		found, err := members(ctx, b, batch[0].GroupType, idsOf(batch))
		if err != nil {
			return err
		}
		for _, g := range batch {
			g.Members, g.Description = found[g.Group].members, found[g.Group]
		}
	}
	return nil
}

// AddOffsets sets the committed offsets of groups. After an error, the other groups may have theirs.
func AddOffsets(ctx context.Context, b Brokers, groups []*Group) (failed error) {
	for _, g := range groups {
		if g.GroupType != "share" {
			g.OffsetsErr = errNotAsked
		}
	}
	for _, batch := range batches(groups) {
		for len(batch) > 0 && batch[0].GroupType != "share" {
			found, err := offsets(ctx, b, idsOf(batch))
			if err != nil {
				return err
			}
			n := min(max(len(found), 1), len(batch)) // old brokers only answer for the first group
			for _, g := range batch[:n] {
				g.Offsets, g.OffsetsErr = found[g.Group].Topics, offsetsError(found[g.Group])
				failed = cmp.Or(failed, g.OffsetsErr)
			}
			batch = batch[n:]
		}
	}
	return failed
}

var errNotAsked = errors.New("an earlier request for offsets has failed")

func offsetsError(g kmsg.OffsetFetchResponseGroup) error {
	if g.ErrorCode != 0 && g.ErrorCode != kerr.GroupIDNotFound.Code {
		return kerr.ErrorForCode(g.ErrorCode)
	}
	for _, t := range g.Topics {
		for _, p := range t.Partitions {
			if err := partitionError(t.Topic, p.Partition, p.ErrorCode); err != nil {
				return err
			}
		}
	}
	return nil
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
