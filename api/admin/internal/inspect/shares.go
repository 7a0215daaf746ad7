package inspect

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/internal/topicinfo"
	"github.com/kcoord/kcoord/internal/cluster"
)

// ShareGroups returns the broker's share groups with their members and start offsets. See cluster.ListShareGroups for old brokers.
func ShareGroups(ctx context.Context, b cluster.Brokers) ([]*Group, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*topicinfo.Timeout)
	defer cancel()
	listed, err := cluster.ListShareGroups(ctx, b)
	if err != nil {
		return nil, topicinfo.Explain(err)
	}
	return readAll(ctx, b, listed)
}

func (g *Group) addShareOffsets(ctx context.Context, b cluster.Brokers) {
	ctx, cancel := context.WithTimeout(ctx, topicinfo.Timeout)
	defer cancel()
	asked := &cluster.Group{ListGroupsResponseGroup: kmsg.ListGroupsResponseGroup{Group: g.ID, GroupType: g.Type}}
	cluster.AddShareOffsets(ctx, b, []*cluster.Group{asked})
	g.setShareOffsets(asked)
}

func (g *Group) setShareOffsets(from *cluster.Group) {
	g.Offsets, g.ShareLags = from.Offsets, from.ShareLags
	if from.OffsetsErr != nil {
		g.ShareProblem = fmt.Errorf("the progress of the share group is unknown: %w", topicinfo.Explain(from.OffsetsErr))
	}
}
