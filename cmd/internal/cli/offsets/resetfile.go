package offsets

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/table"
)

// planFromFile returns a plan for each named group, or else for each group in the file.
func (r *resetCommand) planFromFile(ctx context.Context, a *cli.AdminFlags) (plans []*adminpb.OffsetsPlan, err error) {
	if len(r.Topic) > 0 {
		return nil, usererror.Errorf("--from-file takes the partitions from the file: remove --topic")
	}
	text, err := readText(r.FromFile)
	if err != nil {
		return nil, err
	}
	rows, err := parseCSV(text, r.Groups)
	if err != nil {
		return nil, usererror.Errorf("%s: %w", r.FromFile, err)
	}
	offsets := offsetsByGroup(rows)
	groups := r.Groups
	if len(groups) == 0 {
		groups = slices.Sorted(maps.Keys(offsets))
	}
	for _, id := range groups {
		if offsets[id] == nil {
			return nil, usererror.Errorf("%s has no offsets of group %q", r.FromFile, id)
		}
		plan, err := planWithinLog(ctx, a, id, offsets[id])
		if err != nil {
			return nil, err
		}
		if plan.GetState() == "Dead" && len(r.Groups) == 0 && !r.AllGroups {
			return nil, usererror.Errorf("%s: there is no group %q: correct it, or add --all-groups to create it", r.FromFile, id)
		}
		plans = append(plans, plan)
	}
	if others := len(offsets) - len(groups); others > 0 {
		fmt.Fprintf(os.Stderr, "Skipped the rows of %s.\n", table.Count(int64(others), "other group"))
	}
	return plans, nil
}

// offsetsByGroup collects the rows of each group. As in Kafka's tool, the last row of a partition counts.
func offsetsByGroup(rows []csvOffset) map[string][]*adminpb.OffsetToSet {
	offsets, last := map[string][]*adminpb.OffsetToSet{}, map[csvOffset]csvOffset{}
	for _, r := range slices.Backward(rows) {
		key := csvOffset{group: r.group, topic: r.topic, partition: r.partition}
		if later, ok := last[key]; !ok {
			last[key] = r
			offsets[r.group] = append(offsets[r.group], &adminpb.OffsetToSet{Topic: r.topic, Partition: r.partition, Offset: r.offset})
		} else if later.offset != r.offset {
			fmt.Fprintf(os.Stderr, "Line %d replaces line %d: both are for %s-%d.\n", later.line, r.line, table.Plain(r.topic), r.partition)
		}
	}
	return offsets
}

// planWithinLog plans to set offsets. Like Kafka's tool, it moves those outside the log to its start or its end.
func planWithinLog(ctx context.Context, a *cli.AdminFlags, id string, offsets []*adminpb.OffsetToSet) (*adminpb.OffsetsPlan, error) {
	plan, err := askPlan(ctx, a, &adminpb.PlanOffsetsRequest{Group: id, Target: &adminpb.PlanOffsetsRequest_Set{Set: &adminpb.OffsetsToSet{Offsets: offsets}}})
	if err != nil {
		return nil, err
	}
	var outside []*adminpb.OffsetChange
	req := &adminpb.PlanOffsetsRequest{Group: id, Target: &adminpb.PlanOffsetsRequest_Earliest{Earliest: true}}
	for _, c := range plan.GetChanges() {
		if c.GetNote() != "" {
			outside = append(outside, c)
			req.Partitions = append(req.Partitions, &adminpb.TopicPartitions{Topic: c.GetTopic(), Partitions: []int32{c.GetPartition()}})
		}
	}
	if outside == nil {
		return plan, nil
	}
	starts, err := askPlan(ctx, a, req)
	if err != nil {
		return nil, err
	}
	req.Target = &adminpb.PlanOffsetsRequest_Latest{Latest: true}
	ends, err := askPlan(ctx, a, req)
	if err != nil {
		return nil, err
	}
	for i, c := range outside { // all plans are sorted by partition
		*c.New = min(max(c.GetNew(), starts.GetChanges()[i].GetNew()), ends.GetChanges()[i].GetNew())
	}
	return plan, nil
}
