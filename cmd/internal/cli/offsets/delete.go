package offsets

import (
	"context"
	"slices"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

type deleteCommand struct {
	Group *string `arg:"" optional:"" help:"Group id."`
	cli.PatternFlag
	topicFlags
	cli.ChangeFlags
}

// Run plans the deletion of offsets and deletes them.
func (d *deleteCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	if (d.Group == nil) == (len(d.Pattern) == 0) {
		return usererror.Errorf("either name one group, or select groups with --pattern")
	}
	partitions, err := d.partitions()
	if err != nil {
		return err
	}
	if d.Group != nil {
		return planAndApply(ctx, a, &adminpb.PlanOffsetsRequest{Group: *d.Group, Partitions: partitions, Target: deletion}, &d.ChangeFlags)
	}
	var plans []*adminpb.OffsetsPlan
	err = a.StreamAPI(ctx, func(ctx context.Context, api cli.API) (err error) {
		plans, err = d.planMatching(ctx, api, partitions)
		return err
	})
	if err != nil {
		return err
	}
	if plans == nil {
		return usererror.Errorf("no group that matches --pattern has offsets for these topics: check their names")
	}
	for _, t := range partitions {
		if !slices.ContainsFunc(plans, func(p *adminpb.OffsetsPlan) bool { return changesTopic(p, t.Topic) }) {
			return usererror.Errorf("no group that matches --pattern has these offsets of topic %q: check its name", t.Topic)
		}
	}
	return cli.ConfirmAndApply(ctx, a, &d.ChangeFlags, plans...)
}

func changesTopic(plan *adminpb.OffsetsPlan, topic string) bool {
	return slices.ContainsFunc(plan.GetChanges(), func(c *adminpb.OffsetChange) bool { return c.GetTopic() == topic })
}

var deletion = &adminpb.PlanOffsetsRequest_Delete{Delete: true}

// planMatching returns a plan for each matching group that has offsets in the given partitions. It asks kcoord to plan for all
// topics of each group, because kcoord refuses a request that names a topic in which the group has no offsets.
func (d *deleteCommand) planMatching(ctx context.Context, api cli.API, partitions []*adminpb.TopicPartitions) (plans []*adminpb.OffsetsPlan, _ error) {
	groups, err := groupsWithOffsets(ctx, api, d.Pattern, false)
	if err != nil {
		return nil, err
	}
	isKept := func(c *adminpb.OffsetChange) bool {
		return !d.AllTopics && !slices.ContainsFunc(partitions, func(t *adminpb.TopicPartitions) bool {
			return t.Topic == c.Topic && (len(t.Partitions) == 0 || slices.Contains(t.Partitions, c.Partition))
		})
	}
	err = cli.Each("planning", groups, func(group string) (*adminpb.OffsetsPlan, error) {
		return askPlan(ctx, api, &adminpb.PlanOffsetsRequest{Group: group, Target: deletion, AllowMembers: true}) // allow members here, because ConfirmAndApply later checks whether the group has any
	}, func(_ string, plan *adminpb.OffsetsPlan, err error) error {
		if err != nil {
			return err
		}
		if plan.Changes = slices.DeleteFunc(plan.Changes, isKept); len(plan.Changes) > 0 {
			plans = append(plans, plan)
		}
		return nil
	})
	return plans, err
}
