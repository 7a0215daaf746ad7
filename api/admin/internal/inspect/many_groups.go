package inspect

import (
	"context"
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/internal/topicinfo"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// Groups is like Group and AddOffsets for several groups, which share their questions to the broker. The result has an entry for
// each id. The entry is nil if the broker owns the group and kcoord may not ask it.
func (in *Inspector) Groups(ctx context.Context, ids []string, mayAskBroker, withOffsets bool) ([]*Group, error) {
	var verified group.VerifiedTopics
	if withOffsets {
		verified = in.verifyTopics(ids)
	}
	all := make([]*Group, len(ids))
	var atBroker []string
	for i, id := range in.EachName(ctx, entity.Group, ids) {
		g, err := in.Group(ctx, id, false)
		if IsAtBroker(err) {
			atBroker = append(atBroker, id)
			continue
		}
		if err == nil && withOffsets && g.Code == 0 {
			g.Offsets, err = ownOffsets(ctx, in.Coordinator, id, verified)
		}
		if err != nil {
			return nil, err
		}
		all[i] = g
	}
	b := in.Brokers()
	if b == nil || !mayAskBroker {
		return all, nil
	}
	found := readTogether(ctx, b, atBroker, withOffsets)
	for i, id := range ids {
		switch g := found[id]; {
		case all[i] != nil:
		case g != nil:
			all[i] = brokersGroup(id, g.Description)
			all[i].Offsets = withoutNegative(slices.Clone(g.Offsets)) // ids may have the group twice
		default: // ask for this group alone, which also finds the reason for a failure
			all[i] = GroupAtBroker(ctx, b, id)
			if withOffsets {
				all[i].addBrokerOffsets(ctx, b)
			}
		}
	}
	return all, nil
}

// EachName iterates over groups or transactional ids, for a caller that sends each of them to its shard. See
// ownership.WithOwners.
func (in *Inspector) EachName(ctx context.Context, kind entity.Kind, ids []string) iter.Seq2[int, string] {
	needsOwner := func(name entity.Name) bool { return in.Brokers() != nil && !in.Node().Has(name) }
	return ownership.WithOwners(kind, ids, needsOwner, func(questions []ownership.Question) { in.Node().Owners(ctx, questions) })
}

func (in *Inspector) verifyTopics(ids []string) group.VerifiedTopics {
	fetches := make([]group.Fetch, len(ids))
	for i, id := range ids {
		fetches[i] = fetchAll(id)
	}
	return in.Node().VerifyTopics(fetches)
}

// fetchAll returns the request for all offsets of a group.
func fetchAll(id string) group.Fetch {
	req := kmsg.NewOffsetFetchRequestGroup()
	req.Group = id
	return group.Fetch{OffsetFetchRequestGroup: &req}
}

// readTogether returns those of the broker's groups that it can read completely with shared requests.
func readTogether(ctx context.Context, b cluster.Brokers, ids []string, withOffsets bool) map[string]*cluster.Group {
	if len(ids) < 2 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, topicinfo.Timeout)
	defer cancel()
	groups := cluster.DescribeGroups(ctx, b, ids)
	if withOffsets {
		_ = cluster.AddOffsets(ctx, b, groups) // each group has its own error
	}
	found := make(map[string]*cluster.Group, len(groups))
	for _, g := range groups {
		if g.OffsetsErr == nil && g.GroupType != cluster.ShareGroup { // AddOffsets skips share groups
			found[g.Group] = g
		}
	}
	return found
}
