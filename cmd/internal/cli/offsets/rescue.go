package offsets

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/cli/logdir"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/text/table"
)

// importFolders copies the offsets in the folders of a stopped cluster to kcoord.
func (i *importCommand) importFolders(ctx context.Context, a *cli.AdminFlags, paths []string) error {
	if strings.HasSuffix(strings.ToLower(paths[0]), ".csv") {
		return usererror.Errorf("%s is no folder of a broker: to load a CSV file, use `kcoord offsets reset [GROUP] --from-file FILE`", paths[0])
	}
	folders, err := cli.OpenFolders(paths, logdir.OffsetsTopic, logdir.TransactionsTopic)
	if err != nil {
		return err
	}
	return a.StreamAPI(ctx, func(ctx context.Context, api cli.API) error {
		node, err := api.DescribeNode(ctx, &adminpb.DescribeNodeRequest{})
		if node.GetWatchesOnly() && !i.DryRun {
			return errImportToWatch
		}
		isOffline := i.DryRun && status.Code(err) == codes.Unavailable
		if isOffline {
			cli.PrintWarnings([]string{fmt.Sprintf("no kcoord responds on %s, so the plan assumes that it has no offsets", a.Admin)})
		} else if err != nil {
			return err
		}
		r := &rescue{Folders: folders, selected: i.selected, skipCorrupt: i.SkipCorrupt}
		if err := r.read(ctx); err != nil {
			return err
		}
		if len(r.partitions) == 0 {
			return cli.NoPartitions(paths)
		}
		if err := r.printSource(a, i.Partitions); err != nil {
			return err
		}
		isOwned := map[string]bool{} // the groups that kcoord owns
		if !isOffline {
			listed, err := api.ListGroups(ctx, &adminpb.ListGroupsRequest{Broker: !i.Overwrite})
			if err != nil {
				return err
			}
			for _, g := range listed.GetGroups() {
				isOwned[g.GetGroup()] = true
			}
			r.leaveOutBrokerGroups(listed)
		}
		var copies []groupCopy
		defer r.Clear()
		r.Begin("comparing with kcoord", int64(len(r.groups)))
		for _, id := range slices.Sorted(maps.Keys(r.groups)) {
			var target map[entity.TopicPartition]committedOffset
			err := r.groups[id].problem
			if err == nil && isOwned[id] {
				target, err = kcoordOffsets(ctx, api, id)
				err = a.ConvertError(err)
			}
			r.Add(1)
			if ctx.Err() != nil {
				return context.Cause(ctx)
			} else if err != nil {
				copies = append(copies, failedCopy(id, "", err))
				continue
			}
			copies = append(copies, planCopy(id, "", r.groups[id].offsets, target, i.Overwrite))
			delete(r.groups, id)
		}
		r.Clear()
		if isOffline {
			return i.execute(ctx, a, copies, nil)
		}
		return i.execute(ctx, a, copies, kcoordTarget{api, i.Overwrite})
	})
}

// leaveOutBrokerGroups marks the groups that the new cluster's brokers already coordinate, so that the import skips them. The
// plan cannot compare the imported offsets with those at the broker, so an import could rewind these groups.
func (r *rescue) leaveOutBrokerGroups(listed *adminpb.ListGroupsResponse) {
	if reason := listed.GetBrokerUnknown(); reason != "" {
		r.Warn("cannot tell whether the broker has later offsets of these groups: %s", reason)
	}
	var ids, quoted []string
	for _, g := range listed.GetBrokerGroups() {
		if len(r.groups[g.GetGroup()].offsets) > 0 {
			ids, quoted = append(ids, g.GetGroup()), append(quoted, strconv.Quote(g.GetGroup()))
		}
	}
	err := cli.Refuse(fmt.Errorf("the broker owns %s (%s), and may have later offsets: move each group with `kcoord groups take` and import again, "+
		"or add --overwrite", table.Count(int64(len(ids)), "group"), firstOf(quoted)))
	for _, id := range ids {
		r.groups[id] = storedGroup{problem: err}
	}
}

// printSource prints the log folders that the offsets come from, and what is missing in those folders. If the output format is
// JSON or YAML, it prints nothing to stdout. In these formats stdout must contain only plans, so that `kcoord offsets apply` can
// read it.
func (r *rescue) printSource(a *cli.AdminFlags, count int) error {
	if highest := r.chosen[len(r.chosen)-1]; count == 0 {
		count = r.census.Partitions(r.partitions)
	} else if count <= int(highest.Partition) {
		return usererror.Errorf("--partitions %d is too low, because there is %s", count, highest.Path)
	}
	var notes, open []string
	if missing := logdir.Missing(r.partitions, count); len(missing) > 0 {
		notes = append(notes, fmt.Sprintf("Missing: %s. The groups of missing partitions are not copied: add the folders of the other brokers.", cli.DescribeMissing(logdir.OffsetsTopic, missing, count)))
	}
	for id, g := range r.groups {
		if g.hasOpen {
			open = append(open, strconv.Quote(id))
		}
	}
	if len(open) > 0 {
		notes = append(notes, fmt.Sprintf("Left out: the offsets in open transactions of %s (%s).", table.Count(int64(len(open)), "group"), firstOf(open)))
		if r.unknownCommits != "" {
			notes = append(notes, fmt.Sprintf("Some of these transactions may be committed: %s. Add the missing folders.", r.unknownCommits))
		}
	}
	if a.IsData() {
		for _, note := range notes {
			cli.Warnf("%s", note)
		}
		return nil
	}
	t := table.New(">PARTITION", ">REPLICAS", ">EPOCH", ">END", "FOLDER")
	for i, replica := range r.chosen {
		t.Row(fmt.Sprint(replica.Partition), fmt.Sprint(len(r.partitions[i])), fmt.Sprint(replica.End.LeaderEpoch), fmt.Sprint(replica.End.Offset), replica.Path)
	}
	if err := a.PrintTable(t, ""); err != nil {
		return err
	}
	return a.PrintNote(strings.Join(append(notes, ""), "\n"))
}

// firstOf sorts names alphabetically, and lists the first few for a message.
func firstOf(names []string) string {
	slices.Sort(names)
	return table.FirstNames(names, 10)
}
