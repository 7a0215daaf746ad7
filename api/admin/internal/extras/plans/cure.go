package plans

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/text/table"
)

// Choice is the operator's decision for `kcoord groups cure`. An auto-commit may have moved the group's offsets past the records of
// a transaction before kcoord refused that transaction. The cure either moves such offsets back or keeps them.
type Choice string

// The values of Choice. Without a choice, the plan moves the offsets back, as with GoBack. But ApplyCure rejects such a plan if an
// auto-commit may have written an offset.
const (
	GoBack Choice = "go-back"
	Keep   Choice = "keep"
)

// Cure asks for the plan after which kcoord stops refusing a group's transactional commits. See package membercheck.
type Cure struct {
	Group      string
	Choice     Choice
	Partitions inspect.Selection // input partitions that the operator names, in addition to the known ones
	// Start and Time say where a partition without an offset begins, like Reset.Target and Reset.Number. If Start is ToTime, the
	// offsets that go back return to their values at that time.
	Start Target
	Time  int64
}

// CurePlan has one change for each input partition. If the group has members, it only sets the offsets that are missing.
type CurePlan struct {
	Plan
	Refusals    int64
	NeedsChoice bool

	TransactionalIDs, Warnings, NextSteps []string
}

// refusedGroup is a group that needs a cure.
type refusedGroup struct {
	*inspect.Group
	group.Refusals
	inUse error // names the group's members; nil if it has none
}

// mayBeAutoCommit reports whether a commit outside a transaction may have written an offset.
func (g *refusedGroup) mayBeAutoCommit(tp entity.TopicPartition, offset int64) bool {
	exact, has := g.Exact[tp]
	return offset >= 0 && (!has || exact != offset)
}

// mayBeAhead reports whether an auto-commit may have moved an offset past the refused records. It looks at all topics, because
// a refused transaction may have covered a topic whose offsets it had not sent yet.
func (g *refusedGroup) mayBeAhead(inputs map[string][16]byte) bool {
	return slices.ContainsFunc(g.Offsets, func(o cluster.Offset) bool {
		_, exists := inputs[o.Topic]
		return exists && g.mayBeAutoCommit(o.TopicPartition(), o.Offset)
	})
}

// NeedsCure returns the error for a command that would change a group's offsets before its cure.
func NeedsCure(id string) error {
	return status.Errorf(codes.FailedPrecondition, "group %q needs a cure first, because kcoord has refused its transactional commits: %s", id, membercheck.Advice(id))
}

// PlanCure plans the offsets with which a group goes on after refused commits. It fails if the group has members, unless req.Choice
// is Keep. The members can then go on committing.
func (pl *Planner) PlanCure(ctx context.Context, req *Cure) (*CurePlan, error) {
	if req.Choice != "" && req.Choice != GoBack && req.Choice != Keep {
		return nil, status.Errorf(codes.InvalidArgument, "the choice %q is unknown: use %q or %q", req.Choice, GoBack, Keep)
	}
	g, err := pl.readRefused(ctx, req.Group)
	if err != nil {
		return nil, err
	}
	if g.inUse != nil && req.Choice != Keep {
		return nil, fmt.Errorf("%w. Stop the members first. If only a stray producer was refused, stop that producer, and add --keep", g.inUse)
	}
	inputs, err := pl.findInputs(ctx, g, req.Partitions)
	if err != nil {
		return nil, err
	}
	mayBeAhead := g.mayBeAhead(inputs)
	plan := &CurePlan{Plan: Plan{Group: req.Group}, Refusals: g.Record.Count, NeedsChoice: req.Choice == "" && mayBeAhead}
	if plan.Changes, err = pl.cureChanges(ctx, req, g, inputs, mayBeAhead && req.Choice != Keep); err != nil {
		return nil, err
	}
	keepUnmoved(plan.Changes, g.Offsets, false)
	producers, err := pl.refusedProducers(ctx, g.Record)
	if err != nil {
		return nil, err
	}
	for _, p := range producers {
		plan.TransactionalIDs = append(plan.TransactionalIDs, p.TransactionalID)
	}
	plan.Warnings = cureWarnings(req, g, slices.Sorted(maps.Keys(inputs)), mayBeAhead)
	plan.NextSteps = []string{"Keep the refused producer stopped, or give it a group of its own."}
	if g.inUse == nil {
		plan.NextSteps, err = pl.stepsAfterCure(req.Group)
	}
	if isStreams := g.Record.IsGuarded && !g.Record.HasConsumers; mayBeAhead && req.Choice != Keep && !isStreams {
		plan.NextSteps = slices.Insert(plan.NextSteps, 0, "Set enable.auto.commit=false in the application.")
	}
	return plan, err
}

func (pl *Planner) readRefused(ctx context.Context, id string) (g *refusedGroup, err error) {
	if pl.Inspector.Node() == nil {
		return nil, status.Error(codes.Unimplemented, "this server cannot cure groups")
	}
	g = new(refusedGroup)
	g.Refusals, err = inspect.AskGroup[group.Refusals](ctx, pl.Inspector.Coordinator, group.ReadRefusals{Group: id})
	switch {
	case err != nil:
		return nil, err
	case g.ErrorCode != 0:
		return nil, inspect.GroupStatus(g.ErrorCode, id)
	case g.Record == nil:
		return nil, status.Errorf(codes.NotFound, "group %q has no refused commits to cure: kcoord groups member-check lists such groups", id)
	}
	if g.Group, err = pl.readGroup(ctx, id, g.Record.IsGuarded); err != nil {
		return nil, err
	}
	g.inUse = checkUnused(g.Group)
	return g, nil
}

// findInputs returns the ids of the topics that the application is known to read. It leaves out deleted topics.
func (pl *Planner) findInputs(ctx context.Context, g *refusedGroup, named inspect.Selection) (map[string][16]byte, error) {
	known := slices.Concat(g.Record.Inputs, g.Record.TopicNames())
	for _, o := range g.Offsets {
		known = append(known, o.Topic)
	}
	asked := slices.DeleteFunc(named.Topics(), func(name string) bool { return !entity.IsTopicName(name) }) // drop invalid names here; PlanReset reports them
	topics, err := pl.Broker.CurrentTopics(ctx, slices.Compact(slices.Sorted(slices.Values(append(asked, known...)))))
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	known = slices.DeleteFunc(known, func(name string) bool { return errors.Is(topics[name].Err, kerr.UnknownTopicOrPartition) })
	inputs := map[string][16]byte{}
	for _, name := range append(known, named.Topics()...) {
		inputs[name] = topics[name].ID
	}
	return inputs, nil
}

// cureChanges returns the new offset of each partition that the application reads. It never moves an offset forward, except to
// the partition's log start offset.
//
// If goesBack is true, each offset that an auto-commit may have written goes back, in all topics. An auto-commit also covers the
// records that the application has polled but not processed.
func (pl *Planner) cureChanges(ctx context.Context, req *Cure, g *refusedGroup, inputs map[string][16]byte, goesBack bool) (changes []Change, _ error) {
	if len(inputs) == 0 {
		return nil, nil
	}
	reset := Reset{Group: req.Group, Target: ToEarliest, RefuseFuture: true, AllowMembers: true, MayAskBroker: g.Record.IsGuarded}
	for _, topic := range slices.Sorted(maps.Keys(inputs)) {
		reset.Partitions = append(reset.Partitions, entity.TopicPartitions{Topic: topic})
	}
	earliest, err := pl.PlanReset(ctx, &reset)
	if err != nil {
		return nil, err
	}
	if err := checkNamedPartitions(req.Partitions, earliest.Changes); err != nil {
		return nil, err
	}
	starts, err := pl.chosenStarts(ctx, req, reset, earliest)
	if err != nil {
		return nil, err
	}
	back, err := pl.readWayBack(ctx, req, g, inputs, starts)
	if err != nil {
		return nil, err
	}
	for _, c := range earliest.Changes {
		tp, to, logStart := entity.PartitionOf(c.Topic, c.Partition), orMinusOne(c.Current), *c.New
		isRefused := g.Record.Covers(tp.Topic, inputs[tp.Topic])
		isLeftOut := slices.Contains(req.Partitions.Topics(), tp.Topic) && !req.Partitions.Has(tp.Topic, tp.Number)
		switch {
		case g.inUse != nil && (to >= 0 || !isRefused || g.Record.IsGuarded), to < 0 && isLeftOut && !isRefused:
			continue
		case to < 0:
			to, c.Note = starts[tp], "it has no offset"
		case goesBack && to > logStart && g.mayBeAutoCommit(tp, to):
			to, c.Note = back.from(tp, to)
		}
		if 0 <= to && to < logStart {
			c.Note = fmt.Sprintf("offset %d is before the log", to)
		}
		c.New, c.TopicID = new(max(to, logStart)), plannedTopicID(inputs[tp.Topic])
		changes = append(changes, c)
	}
	return changes, nil
}

func checkNamedPartitions(named inspect.Selection, existing []Change) error {
	for _, t := range named {
		for _, number := range t.Partitions {
			if !slices.ContainsFunc(existing, func(c Change) bool { return c.Topic == t.Topic && c.Partition == number }) {
				return status.Errorf(codes.NotFound, "topic %q has no partition %d: name only the topic, or its existing partitions", t.Topic, number)
			}
		}
	}
	return nil
}

// chosenStarts returns the start that the operator has chosen for partitions without an offset.
func (pl *Planner) chosenStarts(ctx context.Context, req *Cure, reset Reset, earliest *Plan) (map[entity.TopicPartition]int64, error) {
	chosen := earliest
	if req.Start != ToEarliest {
		reset.Target, reset.Number = req.Start, req.Time
		var err error
		if chosen, err = pl.PlanReset(ctx, &reset); err != nil {
			return nil, err
		}
	}
	starts := map[entity.TopicPartition]int64{}
	for _, c := range chosen.Changes {
		starts[entity.PartitionOf(c.Topic, c.Partition)] = *c.New
	}
	return starts, nil
}

func cureWarnings(req *Cure, g *refusedGroup, inputs []string, mayBeAhead bool) (all []string) {
	refused := g.Record
	if absent := slices.DeleteFunc(refused.TopicNames(), func(topic string) bool { return slices.Contains(inputs, topic) }); len(absent) > 0 {
		all = append(all, fmt.Sprintf("the brokers do not list %s, so the cure sets no offsets for them. If these topics were not deleted, wait until they return",
			table.FirstNames(absent, 10)))
	}
	switch {
	case !mayBeAhead, req.Choice == GoBack:
	case refused.Since == 0:
		all = append(all, "an earlier release has stored this refusal, and may have accepted commits past the refused records. --keep is right only if the application has processed them")
	default:
		all = append(all, "--keep can skip records. It is safe if no instance has used auto-commit, or if only a stray producer was refused")
	}
	if req.Start == ToLatest {
		all = append(all, "partitions without an offset start at their end, so the application will not read their refused records again")
	}
	if g.inUse != nil {
		all = append(all, "the group's members go on. If a refused producer belongs to one of them, stop it first, or it skips the refused records")
	} else if len(refused.Inputs) == 0 && len(req.Partitions) == 0 && len(inputs) > 0 {
		all = append(all, fmt.Sprintf("if the application reads other topics than %s, name them with --topic", table.FirstNames(inputs, 10)))
	}
	if len(refused.Producers) == membercheck.MaxProducers {
		all = append(all, fmt.Sprintf("the cure fences only the %d producers that were refused last. Open transactions of others end with their timeout", membercheck.MaxProducers))
	}
	if refused.IsTxnAtBroker {
		all = append(all, fmt.Sprintf("the broker owns the transactional id %q, so kcoord does not fence its producer", refused.By.TransactionalID))
	}
	return all
}

func (pl *Planner) stepsAfterCure(id string) ([]string, error) {
	report, err := pl.Inspector.Node().MemberChecks()
	if i := slices.IndexFunc(report.Groups, func(g membercheck.Group) bool { return g.ID == id }); i >= 0 {
		return report.Groups[i].AfterCure(), nil
	}
	return membercheck.Group{ID: id}.AfterCure(), inspect.Status(err)
}

// Cured lists the changes that ApplyCure has made, even if it failed afterwards.
type Cured struct {
	Applied
	Fenced []string // transactional ids
}

// ApplyCure carries out a CurePlan. kcoord keeps refusing the group's commits until the last step, so that the operator can plan
// again if an earlier step fails.
func (pl *Planner) ApplyCure(ctx context.Context, plan *CurePlan, by history.Actor, caller txn.Client) (a Cured, _ error) {
	if plan.NeedsChoice {
		return a, status.Errorf(codes.InvalidArgument, "an auto-commit may have passed the refused records of group %q: make a plan with the choice %q or %q", plan.Group, GoBack, Keep)
	}
	g, err := pl.readRefused(ctx, plan.Group)
	if err != nil {
		return a, err
	}
	refused := g.Record
	stillRuns := status.Errorf(codes.FailedPrecondition, "kcoord has refused another commit of group %q since the plan was made: stop the refused producer, and cure the group again", plan.Group)
	if refused.Count != plan.Refusals {
		return a, stillRuns
	}
	plan.Reason, plan.IsAtBroker, plan.isCure = history.Cured.Phrase(), refused.IsGuarded, true
	if _, err := pl.submit(ctx, &plan.Plan, by, true); err != nil { // check the plan before any producer is fenced
		return a, err
	}
	if a.Fenced, err = pl.fenceRefused(ctx, refused, caller); err != nil {
		return a, err
	}
	applied, err := pl.Apply(ctx, &plan.Plan, by)
	if err != nil {
		return a, err
	}
	a.Applied = applied
	end := group.EndRefusals{Group: plan.Group, Refusals: plan.Refusals, By: withAuthor(by)}
	end.IsUnmoved = !slices.ContainsFunc(applied.Changes, func(c group.OffsetChange) bool { return c.New != c.Expected })
	isEnded, err := inspect.AskGroup[bool](context.WithoutCancel(ctx), pl.Inspector.Coordinator, end)
	if err == nil && !isEnded {
		err = stillRuns
	}
	return a, err
}
