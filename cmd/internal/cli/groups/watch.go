package groups

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/extras/history"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/table"
)

type watchCommand struct {
	Group string `arg:"" help:"Group id."`
	Past  int32  `default:"10" placeholder:"N" help:"Begin with this many earlier rebalances from the history (default: ${default})."`
}

// stuckAfter is how long a member may hold up a rebalance before the command names it. A healthy member needs one
// heartbeat interval, which is five seconds by default.
const stuckAfter = 10 * time.Second

// Run prints each rebalance of the group and what it changed, until the user interrupts it or kcoord shuts down.
func (w *watchCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	if w.Past < 0 || w.Past > maxPast {
		return usererror.Errorf("--past %d: use 0 to %d", w.Past, maxPast)
	}
	return a.StreamAPI(ctx, func(ctx context.Context, api cli.API) error {
		changes := groupChanges{past: w.Past}
		if !a.IsData() {
			changes.recall = func(since int64, limit int32) []*adminpb.GroupEvent {
				// Ignore errors, because the command also works without the history.
				resp, _ := api.ListGroupEvents(ctx, &adminpb.ListGroupEventsRequest{Group: w.Group, SinceMs: since, Kinds: []string{"rebalanced"}, Limit: limit})
				return resp.GetEvents()
			}
		}
		stream := watchStream{api: api, group: w.Group}
		err := printChanges(a, &changes, func() (*adminpb.DescribedGroup, error) { return stream.receive(ctx) })
		if ctx.Err() != nil {
			return nil //nolint:nilerr // an interrupt is the normal way to end the command
		}
		return err
	})
}

// watchStream receives the descriptions of a group, also from the next leader of a quorum.
type watchStream struct {
	api    cli.API
	group  string
	stream grpc.ServerStreamingClient[adminpb.DescribedGroup] // nil while no stream is open
	latest *adminpb.DescribedGroup
}

// electionPause is the time between two attempts to reach a new leader.
const electionPause = 200 * time.Millisecond

func (s *watchStream) receive(ctx context.Context) (g *adminpb.DescribedGroup, err error) {
	for giveUp := (time.Time{}); ; time.Sleep(electionPause) {
		wasOpen := s.stream != nil
		if !wasOpen {
			s.stream, err = s.api.WatchGroup(ctx, &adminpb.WatchGroupRequest{Group: s.group, Broker: true})
		}
		if s.stream != nil {
			g, err = s.stream.Recv()
		}
		if wasOpen {
			giveUp = time.Now().Add(cli.CallTimeout)
		}
		if err == nil && !wasOpen && isSameState(g, s.latest) { // a new stream repeats the latest state, which a script would take for a change
			continue
		}
		if !admin.IsLeaderChange(err) || time.Now().After(giveUp) {
			s.latest = g
			return g, err
		}
		s.stream = nil
	}
}

// isSameState reports whether two descriptions of a group are equal apart from the field Rebalance. That field can differ after a
// failover, because the new leader rebuilds it from the group's history.
func isSameState(a, b *adminpb.DescribedGroup) bool {
	if b == nil {
		return false
	}
	a = proto.CloneOf(a)
	a.Rebalance = b.GetRebalance()
	return proto.Equal(a, b)
}

// printChanges prints the descriptions of a group until it gets an error. A stuck member causes no new description, so
// printChanges also looks for such members every second.
func printChanges(a *cli.AdminFlags, changes *groupChanges, receive func() (*adminpb.DescribedGroup, error)) error {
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
			text = changes.missed(r.group) + changes.next(r.group, time.Now())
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
	// reported prevents repeated reports about members that hold up a rebalance. It is the time at which the most recently
	// reported member began to do so, in milliseconds since 1970.
	reported int64

	// recall reads rebalances from the group's history. It returns the latest ones since the given time. recall is nil if past
	// rebalances are not needed.
	recall func(since int64, limit int32) []*adminpb.GroupEvent
	past   int32 // the number of rebalances to print before the first description
}

// maxPast limits the rebalances that are read from the history at once.
const maxPast = 1000

// missed returns a paragraph for each rebalance that the command has not shown, and that is older than the group description g.
// The command misses rebalances that happen before it starts, during a failover, or in quick succession.
func (c *groupChanges) missed(g *adminpb.DescribedGroup) (text string) {
	limit := int32(maxPast)
	if c.latest == nil {
		limit = c.past
	} else if isRebalancing(g) || g.GetGeneration() <= c.settled.GetGeneration()+1 {
		return ""
	}
	if c.recall == nil || limit == 0 {
		return ""
	}
	for _, e := range c.recall(c.settled.GetRebalance().GetBeganMs(), limit) {
		r := e.GetRebalance()
		if c.latest == nil || !r.GetInterrupted() && c.settled.GetGeneration() < r.GetGeneration() && r.GetGeneration() < g.GetGeneration() {
			text += history.FormatEvent(e)
		}
	}
	return text
}

// isRebalancing reports whether a group is rebalancing. The field Rebalance is not enough, so it checks the state too. After a
// restart of kcoord, a consumer group continues its rebalance, but kcoord no longer knows what caused that rebalance.
func isRebalancing(g *adminpb.DescribedGroup) bool {
	return isRunning(g.GetRebalance()) || g.GetState() == "Assigning" || g.GetState() == "Reconciling"
}

// stuck returns a paragraph about the members that have held up the rebalance for at least stuckAfter. It returns "" if it has
// already reported all of them.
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
	running := isRebalancing(g)
	if !running || before == nil {
		c.settled = g
	}
	switch r := g.GetRebalance(); {
	case before == nil:
		c.stuck(now) // mark the stuck members as reported, but drop the returned text, because formatDetails names them below
		return fmt.Sprintf("%s  %s: %s\n%s", cli.FormatTime(now.UnixMilli()), table.Plain(g.GetGroup()), cli.Advice(formatState(g)), formatDetails(g, now))
	case isRunning(r) && isRunning(before.GetRebalance()) && !proto.Equal(r, before.GetRebalance()):
		interrupted := before.GetRebalance()
		return fmt.Sprintf("%s  interrupted after %s: %s\n", cli.FormatTime(r.GetBeganMs()),
			history.FormatMillis(r.GetBeganMs()-interrupted.GetBeganMs()), history.FormatCause(interrupted))
	case running:
		return ""
	case r != nil && !isSameRebalance(g, settled):
		return fmt.Sprintf("%s  %s after %s: %s\n%s", cli.FormatTime(r.GetBeganMs()+r.GetDurationMs()), formatEpoch(g),
			history.FormatMillis(r.GetDurationMs()), history.FormatCause(r), formatMemberChanges(settled, g))
	}
	changes := formatMemberChanges(settled, g)
	if changes == "" && formatState(settled) == formatState(g) {
		return ""
	}
	return fmt.Sprintf("%s  %s\n%s", cli.FormatTime(now.UnixMilli()), cli.Advice(formatState(g)), changes)
}

// isSameRebalance reports whether two descriptions of a group show the same finished rebalance. It allows the start times to
// differ by a millisecond. That can happen after a failover, because the new leader reads the rebalance from the group's history.
func isSameRebalance(a, b *adminpb.DescribedGroup) bool {
	x, y := a.GetRebalance(), b.GetRebalance()
	return a.GetGeneration() == b.GetGeneration() && !isRunning(y) && x.GetCause() == y.GetCause() && max(x.GetBeganMs()-y.GetBeganMs(), y.GetBeganMs()-x.GetBeganMs()) <= 1
}

// maxChanges limits how many members are listed after a rebalance.
const maxChanges = 20

// formatMemberChanges returns a line for each member that has left or joined, or whose assignment has changed.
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
