package groups

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/table"
)

type watchCommand struct {
	Group string `arg:"" help:"Group id."`
}

// Run prints each rebalance of the group and what it changed, until the user interrupts it or kcoord shuts down.
func (w *watchCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	return a.StreamAPI(ctx, func(ctx context.Context, api cli.API) error {
		stream, err := api.WatchGroup(ctx, &adminpb.WatchGroupRequest{Group: w.Group})
		var changes groupChanges
		for err == nil {
			var g *adminpb.DescribedGroup
			if g, err = stream.Recv(); err != nil {
				break
			}
			if err = groupError(g); err != nil && changes.latest == nil {
				break
			}
			text := changes.next(g, time.Now())
			if a.IsData() {
				err = a.PrintData(g)
			} else {
				_, err = fmt.Print(text)
			}
		}
		if ctx.Err() != nil {
			return nil //nolint:nilerr // an interrupt is the normal way to end the command
		}
		return err
	})
}

// groupChanges turns descriptions of a group into text about its changes.
type groupChanges struct {
	latest  *adminpb.DescribedGroup
	settled *adminpb.DescribedGroup // the latest description outside a rebalance; if there is none yet, the first description
}

// next returns a paragraph about the changes in a new description of the group, or "" if there are none.
func (c *groupChanges) next(g *adminpb.DescribedGroup, now time.Time) string {
	before, settled := c.latest, c.settled
	c.latest = g
	running := isRunning(g.GetRebalance())
	if !running || before == nil {
		c.settled = g
	}
	switch r := g.GetRebalance(); {
	case before == nil:
		text := fmt.Sprintf("%s  %s: %s\n", cli.FormatTime(now.UnixMilli()), table.Plain(g.GetGroup()), formatState(g))
		if r != nil {
			text += formatRebalance(r)
		}
		return text
	case running && isRunning(before.GetRebalance()) && !proto.Equal(r, before.GetRebalance()):
		interrupted := before.GetRebalance()
		return fmt.Sprintf("%s  interrupted after %s: %s\n", cli.FormatTime(r.GetBeganMs()),
			formatMillis(r.GetBeganMs()-interrupted.GetBeganMs()), formatCause(interrupted))
	case running:
		return ""
	case r != nil && !proto.Equal(r, settled.GetRebalance()):
		return fmt.Sprintf("%s  generation %d after %s: %s\n%s", cli.FormatTime(r.GetBeganMs()+r.GetDurationMs()), g.GetGeneration(),
			formatMillis(r.GetDurationMs()), formatCause(r), formatMemberChanges(settled, g))
	}
	changes := formatMemberChanges(settled, g)
	if changes == "" && formatState(settled) == formatState(g) {
		return ""
	}
	return fmt.Sprintf("%s  %s\n%s", cli.FormatTime(now.UnixMilli()), formatState(g), changes)
}

// maxChanges limits how many members are listed after a rebalance.
const maxChanges = 20

// formatMemberChanges returns a line for each member that has left, has joined, or has other partitions than before.
func formatMemberChanges(before, now *adminpb.DescribedGroup) string {
	was, is := map[string]string{}, map[string]string{}
	for _, m := range before.GetMembers() {
		was[m.GetMemberId()] = formatAssignment(m)
	}
	for _, m := range now.GetMembers() {
		is[m.GetMemberId()] = formatAssignment(m)
	}
	var left, joined, changed []string
	for _, m := range before.GetMembers() {
		id := m.GetMemberId()
		if _, there := is[id]; !there {
			left = append(left, fmt.Sprintf("left     %s  had %s", id, was[id]))
		}
	}
	for _, m := range now.GetMembers() {
		id := m.GetMemberId()
		if assignment, there := was[id]; !there {
			joined = append(joined, fmt.Sprintf("joined   %s  %s", id, is[id]))
		} else if assignment != is[id] {
			changed = append(changed, fmt.Sprintf("changed  %s  %s, had %s", id, is[id], assignment))
		}
	}
	all := append(append(left, joined...), changed...)
	text := ""
	for _, line := range all[:min(len(all), maxChanges)] {
		text += "  " + table.Plain(line) + "\n"
	}
	if more := len(all) - maxChanges; more > 0 {
		text += fmt.Sprintf("  and %s\n", table.Count(int64(more), "other member"))
	}
	return text
}
