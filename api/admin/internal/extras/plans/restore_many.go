package plans

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/api/internal/stacks"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/text/table"
)

// RestoreMany asks for the plans of many groups.
type RestoreMany struct {
	Each     Restore          // the request for each group; its field Group is empty
	Patterns []*regexp.Regexp // empty: all groups
	// Since and Until make an undo reverse all changes in a range of time. Each may be zero.
	Since, Until time.Time
}

// since returns Since, converted to kcoord's clock.
func (req *RestoreMany) since() time.Time { return req.Each.earlier(req.Since) }

func (req *RestoreMany) selects(id string) bool {
	return len(req.Patterns) == 0 || slices.ContainsFunc(req.Patterns, func(p *regexp.Regexp) bool { return p.MatchString(id) })
}

// GroupPlan is the result for one of many groups. A group without a plan and without a refusal needs no change.
type GroupPlan struct {
	Group   string
	Plan    *RestorePlan
	Refusal error
}

// Report is a part of the result of PlanMany.
type Report struct {
	Step        string
	Done, Total int

	Reverses, Candidates []*restore.Batch
	Warnings             []string
	Groups               []GroupPlan
}

// groupsAtOnce is the number of groups that share their requests to the brokers.
const groupsAtOnce = 200

// PlanMany plans a reset of many groups to earlier offsets, in the order of their ids. It fails if it cannot tell which
// groups are meant.
func (pl *Planner) PlanMany(ctx context.Context, req *RestoreMany, report func(Report) error) error {
	if err := pl.checkMany(ctx, req); err != nil {
		return err
	}
	ids, err := pl.knownGroups(ctx, req, report)
	if err != nil {
		return err
	}
	var chosen map[string]chosenChanges
	if req.Each.Moment != AtTime {
		if chosen, err = pl.chooseChanges(ctx, req, ids, report); err != nil {
			return err
		}
		ids = slices.Sorted(maps.Keys(chosen))
	} else if err := report(Report{Warnings: req.Each.warnOfClock(req.Each.Time)}); err != nil {
		return err
	} else if err := pl.reportUnknown(ctx, req, ids, report); err != nil {
		return err
	}
	ids = slices.DeleteFunc(ids, func(id string) bool { return !req.selects(id) })
	return pl.planEach(ctx, req, ids, chosen, report)
}

func (pl *Planner) planEach(ctx context.Context, req *RestoreMany, ids []string, chosen map[string]chosenChanges, report func(Report) error) error {
	var newer []string
	progress := Report{Step: "planning", Total: len(ids)}
	for some := range slices.Chunk(ids, groupsAtOnce) {
		results, err := concurrently(some, func(id string) (GroupPlan, error) { return pl.planOne(ctx, req.Each, id, chosen[id]), nil })
		if err != nil {
			return err
		}
		progress.Done += len(some)
		progress.Groups = nil
		for _, g := range results {
			if errors.Is(g.Refusal, errNewer) {
				newer = append(newer, g.Group)
			} else if !errors.Is(g.Refusal, errUnconcerned) {
				progress.Groups = append(progress.Groups, g)
			}
		}
		if err := report(progress); err != nil {
			return err
		}
	}
	if len(newer) == 0 {
		return nil
	}
	return report(Report{Warnings: []string{"these groups got their first offsets after that time, so the plan does not change them: " + groupNames(newer)}})
}

// groupNames names the first groups, and says how many more there are.
func groupNames(ids []string) string { return table.List(ids, len(ids), 5, strconv.Quote) }

// checkMany checks the request as a whole. It finds the mistakes that would otherwise cause a refusal for each group, or select
// no group.
func (pl *Planner) checkMany(ctx context.Context, req *RestoreMany) error {
	switch m := req.Each.Moment; {
	case m != BeforeLatestChange && m != BeforeChange && m != AtTime:
		return status.Error(codes.InvalidArgument, "the plans have no target: set undo, undo_event_ms or at_ms")
	case !req.Since.IsZero() && m != BeforeLatestChange, req.Since.IsZero() && !req.Until.IsZero():
		return status.Error(codes.InvalidArgument, "since_ms needs undo, and until_ms needs since_ms")
	case pl.Inspector.IsHistoryOff():
		return status.Error(codes.FailedPrecondition, "history.enable is false, so kcoord does not know the latest changes: name one group at a time")
	}
	topics, err := pl.topics(ctx, req.Each.Partitions.Topics())
	if err != nil {
		return err
	}
	for _, t := range req.Each.Partitions {
		if last := slices.Max(append([]int32{0}, t.Partitions...)); last >= topics[t.Topic].Partitions {
			return status.Errorf(codes.NotFound, "the broker has no partition %s-%d: check the value of --topic", t.Topic, last)
		}
	}
	return nil
}

// knownGroups returns the sorted ids of all groups that exist or have events. It first waits until the history contains the
// latest changes of the groups.
func (pl *Planner) knownGroups(ctx context.Context, req *RestoreMany, report func(Report) error) (ids []string, err error) {
	n := pl.Inspector.Node()
	if inspect.IsWatching(n) {
		if ids, err = verifyAll(ctx, n, req, report); err != nil {
			return nil, status.Errorf(codes.Unavailable, "the history may lack the latest changes, so try again later, or name one group at a time: %v", err)
		}
	} else if pl.Inspector.Brokers() != nil {
		if err := report(Report{Warnings: []string{"watch.enable is false, so kcoord does not know the changes of the broker's groups"}}); err != nil {
			return nil, err
		}
	}
	shards, err := inspect.Await(ctx, func(reply func([]group.Response, error)) { n.EachGroup(group.List{}, reply) })
	if err != nil {
		return nil, err
	}
	for _, shard := range shards {
		for _, l := range shard.([]kmsg.ListGroupsResponseGroup) {
			ids = append(ids, l.Group)
		}
	}
	withEvents := map[string]bool{}
	_, err = n.ChangedGroups(ctx, history.Query{}, 0, func(id string) { withEvents[id] = true })
	if err != nil {
		return nil, inspect.HistoryStatus(ctx, err)
	}
	ids = slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(ids, maps.Keys(withEvents)))))
	for i, p := range req.Patterns {
		if !slices.ContainsFunc(ids, p.MatchString) {
			return nil, &NoMatchError{Pattern: i}
		}
	}
	return ids, nil
}

// verifyAll returns the selected groups that the broker owns. kcoord's watcher keeps a copy of each such group. Before verifyAll
// returns, it checks each copy against the group's coordinator at the brokers.
func verifyAll(ctx context.Context, n *coordinator.Node, req *RestoreMany, report func(Report) error) ([]string, error) {
	const groupsPerCall = 1000
	syncCtx, cancel := context.WithTimeout(ctx, planPatience)
	defer cancel()
	if err := n.Watcher().SyncAll(syncCtx); err != nil {
		return nil, err
	}
	var ids []string
	for shard := range int(n.Partitions()) {
		if err := n.Watcher().Scan(shard, func(g lag.Scanned) { ids = append(ids, g.ID) }); err != nil {
			return nil, err
		}
	}
	ids = slices.DeleteFunc(ids, func(id string) bool { return !req.selects(id) })
	progress := Report{Step: "asking the brokers", Total: len(ids)}
	for some := range slices.Chunk(ids, groupsPerCall) {
		progress.Done += len(some)
		if err := cmp.Or(inspect.VerifyWatcher(ctx, n, planPatience, some...), report(progress)); err != nil {
			return nil, err
		}
	}
	if len(ids) == 0 {
		return nil, nil
	}
	return ids, report(Report{Warnings: inspect.SampledWarning(n)})
}

// These errors end the planning for one of many groups.
var (
	errUnconcerned = errors.New("the group has none of the selected offsets, and had none")
	errNewer       = errors.New("the group got its first offsets after the time")
	errUnchanged   = errors.New("the group needs no change")
)

// planOne makes the plan for one of many groups. The plan includes the warnings that Check would give, so the client need not
// call Check for each group.
func (pl *Planner) planOne(ctx context.Context, req Restore, id string, chosen chosenChanges) GroupPlan {
	req.Group, req.isOneOfMany, req.chosen = id, true, chosen
	if req.Moment != AtTime {
		req.Moment = beforeChosen
	}
	g, err := pl.readGroupToRestore(ctx, id, req.MayAskBroker)
	if err != nil {
		return GroupPlan{Group: id, Refusal: err}
	}
	plan, err := pl.planFor(ctx, &req, g)
	switch inUse := checkUnused(g); {
	case errors.Is(err, errUnchanged):
		return GroupPlan{Group: id}
	case err != nil:
		return GroupPlan{Group: id, Refusal: err}
	case inUse == nil:
		plan.Warnings = append(plan.Warnings, pl.warnOfOutsider(ctx, id, g.LastCommit)...)
	case req.AllowMembers:
		plan.Warnings = append(plan.Warnings, inUse.Error()+"; to apply the plan, stop its consumers")
	default:
		return GroupPlan{Group: id, Refusal: fmt.Errorf("%w; stop its consumers", inUse)}
	}
	return GroupPlan{Group: id, Plan: plan}
}

// concurrently calls a function for all ids at once, and returns the results in their order.
func concurrently[T any](ids []string, f func(id string) (T, error)) ([]T, error) {
	results := make([]T, len(ids))
	var calls errgroup.Group
	for i, id := range ids {
		calls.Go(func() error {
			stacks.Grow()
			return panics.Try(func() (err error) {
				results[i], err = f(id)
				return err
			})
		})
	}
	return results, calls.Wait()
}
