package offsets

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/table"
)

// planFromFile returns a plan for each named group, or else for each group in the file.
func (r *resetCommand) planFromFile(ctx context.Context, api cli.API) (plans []*adminpb.OffsetsPlan, err error) {
	if len(r.Topic) > 0 {
		return nil, usererror.Errorf("--from-file takes the partitions from the file: remove --topic")
	}
	var rows []csvOffset
	var ignored []string
	err = readText(r.FromFile, "", csvLimit, func(text io.Reader) (err error) {
		rows, ignored, err = parseCSV(text, r.Groups)
		return err
	})
	if err != nil {
		return nil, err
	}
	if ignored != nil {
		fmt.Fprintf(os.Stderr, "Ignored %s: %s.\n", table.Count(int64(len(ignored)), "column"), strings.Join(ignored, ", "))
	}
	if err := r.trimGroups(ctx, api, rows); err != nil {
		return nil, err
	}
	offsets := offsetsByGroup(rows)
	groups := r.Groups
	if len(groups) == 0 {
		groups = slices.Sorted(maps.Keys(offsets))
	}
	if len(r.Pattern) > 0 {
		selector, err := cli.NewSelector(r.Pattern)
		if err != nil {
			return nil, err
		}
		if groups, err = selector.Select("group in "+r.FromFile, groups); err != nil {
			return nil, err
		}
	}
	progress := cli.NewProgress()
	defer progress.Clear()
	progress.Begin("planning", int64(len(groups)))
	for _, id := range groups {
		if offsets[id] == nil {
			return nil, usererror.Errorf("%s has no offsets of group %q", r.FromFile, id)
		}
		wanted := offsets[id]
		delete(offsets, id) // frees the rows once they are sent
		plan, err := r.planWithinLog(ctx, api, id, wanted)
		if err != nil {
			return nil, err
		}
		if plan.GetCreatesGroup() && len(r.Groups) == 0 && !r.AllGroups {
			return nil, usererror.Errorf("%s: there is no group %q: correct it, or add --all-groups to create it", r.FromFile, id)
		}
		plans = append(plans, plan)
		progress.Add(1)
	}
	progress.Clear()
	var others []string // the file's other groups; report them, because their ids may be misspelt
	for id := range offsets {
		others = append(others, strconv.Quote(id))
	}
	if others != nil {
		fmt.Fprintf(os.Stderr, "Skipped the rows of %s: %s.\n", table.Count(int64(len(others)), "other group"), firstOf(others))
	}
	return plans, nil
}

// trimGroups removes the spaces around the group ids in the rows of a CSV file. It fails if a group exists whose id includes
// those spaces, because the row could then mean either group.
func (r *resetCommand) trimGroups(ctx context.Context, api cli.API, rows []csvOffset) error {
	if !slices.ContainsFunc(rows, func(row csvOffset) bool { return row.isPadded }) {
		return nil
	}
	listed, err := api.ListGroups(ctx, &adminpb.ListGroupsRequest{Broker: true})
	if err != nil {
		return err
	}
	ids := slices.Sorted(slices.Values(cli.GroupIDs(slices.Concat(listed.GetGroups(), listed.GetBrokerGroups()))))
	for i, row := range rows {
		if !row.isPadded {
			continue
		}
		if _, exists := slices.BinarySearch(ids, row.group); exists || listed.GetBrokerUnknown() != "" {
			return usererror.Errorf("%s: line %d: the group %q has spaces around it, which may be part of its id: remove them, or name the group in the command",
				r.FromFile, row.line, row.group)
		}
		rows[i].group = strings.TrimSpace(row.group)
	}
	return nil
}

// offsetsByGroup collects the rows of each group. If a group has several rows for one partition, the last row wins, as in Kafka's
// tool.
func offsetsByGroup(rows []csvOffset) map[string][]*adminpb.OffsetToSet {
	compare := func(a, b csvOffset) int {
		return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
	}
	slices.SortFunc(rows, func(a, b csvOffset) int { return cmp.Or(compare(a, b), cmp.Compare(b.line, a.line)) })
	offsets := map[string][]*adminpb.OffsetToSet{}
	var last csvOffset
	for i, r := range rows {
		if i == 0 || compare(last, r) != 0 {
			last = r
			offsets[r.group] = append(offsets[r.group], &adminpb.OffsetToSet{Topic: r.topic, Partition: r.partition, Offset: r.offset})
		} else if last.offset != r.offset {
			fmt.Fprintf(os.Stderr, "Line %d replaces line %d: both are for %s-%d.\n", last.line, r.line, table.Plain(r.topic), r.partition)
		}
	}
	return offsets
}

// If an offset lies outside its partition's log, the note about it ends with one of these phrases.
const (
	beforeLog = " is before the log"
	afterLog  = " is after the log"
)

// planWithinLog returns a plan that sets the given offsets. Like Kafka's tool, it clamps each offset to the range from the start
// to the end of its partition's log.
func (r *resetCommand) planWithinLog(ctx context.Context, api cli.API, id string, offsets []*adminpb.OffsetToSet) (*adminpb.OffsetsPlan, error) {
	plan, err := askPlan(ctx, api, &adminpb.PlanOffsetsRequest{
		Group: id, AllowMembers: r.isDryRun(), Target: &adminpb.PlanOffsetsRequest_Set{Set: &adminpb.OffsetsToSet{Offsets: offsets}},
	})
	if err != nil {
		return nil, err
	}
	for note, req := range map[string]*adminpb.PlanOffsetsRequest{
		beforeLog: {Target: &adminpb.PlanOffsetsRequest_Earliest{Earliest: true}},
		afterLog:  {Target: &adminpb.PlanOffsetsRequest_Latest{Latest: true}},
	} {
		outside := slices.DeleteFunc(slices.Clone(plan.GetChanges()), func(c *adminpb.OffsetChange) bool { return !strings.HasSuffix(c.GetNote(), note) })
		for changes := range slices.Chunk(outside, 50_000) { // ask in chunks, because a second plan of full size would double the memory
			req.Group, req.AllowMembers, req.Partitions = id, r.isDryRun(), nil
			for _, c := range changes {
				req.Partitions = append(req.Partitions, &adminpb.TopicPartitions{Topic: c.GetTopic(), Partitions: []int32{c.GetPartition()}})
			}
			bounds, err := askPlan(ctx, api, req)
			if err != nil {
				return nil, err
			}
			if bounds.LeftOut != nil {
				return nil, fmt.Errorf("a partition of group %q has just gone offline: try again", id)
			}
			for i, c := range changes { // changes[i] matches change i of bounds, because kcoord sorts every plan by partition
				if bound := bounds.GetChanges()[i].GetNew(); note == beforeLog {
					*c.New = max(c.GetNew(), bound)
				} else {
					*c.New = min(c.GetNew(), bound)
				}
			}
		}
	}
	return plan, nil
}
