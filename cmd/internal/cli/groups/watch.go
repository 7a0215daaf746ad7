package groups

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/table"
)

type watchCommand struct {
	Group string `arg:"" help:"Group id."`
}

// stuckAfter is how long a member may hold up a rebalance before the command names it. A healthy member needs one
// heartbeat interval, which is five seconds by default.
const stuckAfter = 10 * time.Second

// Run prints each rebalance of the group and what it changed, until the user interrupts it or kcoord shuts down.
func (w *watchCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	return a.StreamAPI(ctx, func(ctx context.Context, api cli.API) error {
		stream, err := api.WatchGroup(ctx, &adminpb.WatchGroupRequest{Group: w.Group})
		if err == nil {
			err = printChanges(a, stream.Recv)
		}
		if ctx.Err() != nil {
			return nil //nolint:nilerr // an interrupt is the normal way to end the command
		}
		return err
	})
}

// printChanges prints the descriptions of a group until it gets an error. A stuck member changes nothing, so a ticker
// looks for such members in between.
func printChanges(a *cli.AdminFlags, receive func() (*adminpb.DescribedGroup, error)) error {
	type result struct {
		group *adminpb.DescribedGroup
		err   error
	}
	received := make(chan result, 1)
	receiveNext := func() {
		g, err := receive()
		received <- result{g, err}
	}
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	var changes groupChanges
	go receiveNext()
	for {
		var text string
		select {
		case now := <-ticker.C:
			text = changes.stuck(now)
		case r := <-received:
			if r.err != nil {
				return r.err
			}
			if err := groupError(r.group); err != nil && changes.latest == nil {
				return err
			}
			text = changes.next(r.group, time.Now())
			if a.IsData() {
				if err := a.PrintData(r.group); err != nil {
					return err
				}
			}
			go receiveNext()
		}
		if text != "" && !a.IsData() {
			if _, err := fmt.Print(text); err != nil {
				return err
			}
		}
	}
}

// groupChanges turns descriptions of a group into text about its changes.
type groupChanges struct {
	latest  *adminpb.DescribedGroup
	settled *adminpb.DescribedGroup // the latest description outside a rebalance; if there is none yet, the first description
	// reported is the start of the latest wait for a member that was printed, in milliseconds since 1970.
	reported int64
}

// stuck returns a paragraph about the members that have held up the rebalance for long. It reports each wait once.
func (c *groupChanges) stuck(now time.Time) string {
	for _, m := range slices.Backward(revoking(c.latest)) {
		since := m.GetConsumer().GetRevocation().GetSinceMs()
		if since > c.reported && now.Sub(time.UnixMilli(since)) >= stuckAfter {
			c.reported = since
			return cli.FormatTime(now.UnixMilli()) + "  " + formatRevoking(c.latest, now)
		}
	}
	return ""
}

// next returns a paragraph about the changes in a new description of the group, or "" if there are none.
func (c *groupChanges) next(g *adminpb.DescribedGroup, now time.Time) string {
	before, settled := c.latest, c.settled
	c.latest = g
	// After a restart of kcoord, a consumer group continues its rebalance, but the cause is lost.
	running := isRunning(g.GetRebalance()) || g.GetState() == "Assigning" || g.GetState() == "Reconciling"
	if !running || before == nil {
		c.settled = g
	}
	switch r := g.GetRebalance(); {
	case before == nil:
		c.stuck(now) // the details name these members
		return fmt.Sprintf("%s  %s: %s\n%s", cli.FormatTime(now.UnixMilli()), table.Plain(g.GetGroup()), formatState(g), formatDetails(g, now))
	case isRunning(r) && isRunning(before.GetRebalance()) && !proto.Equal(r, before.GetRebalance()):
		interrupted := before.GetRebalance()
		return fmt.Sprintf("%s  interrupted after %s: %s\n", cli.FormatTime(r.GetBeganMs()),
			formatMillis(r.GetBeganMs()-interrupted.GetBeganMs()), formatCause(interrupted))
	case running:
		return ""
	case r != nil && !proto.Equal(r, settled.GetRebalance()):
		return fmt.Sprintf("%s  %s after %s: %s\n%s", cli.FormatTime(r.GetBeganMs()+r.GetDurationMs()), formatEpoch(g),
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
