package plans

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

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
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/internal/text/table"
)

// Choice is the operator's decision for `kcoord groups cure`. After kcoord has refused a commit, another commit may have moved
// the group's offset past the records that the refused commit covered. The cure either moves that offset back or keeps it.
type Choice string

// The values of Choice. If the operator makes no choice, the plan moves the offsets back, as with GoBack. But if an offset may
// have moved past the records of a refused commit, the operator must choose: ApplyCure then rejects a plan that was made without
// a choice.
const (
	GoBack Choice = "go-back"
	Keep   Choice = "keep"
)

// Cure asks for the plan after which kcoord stops refusing a group's transactional commits. See package membercheck.
type Cure struct {
	Group      string
	Choice     Choice
	Partitions inspect.Selection // input partitions that the operator names, in addition to the known ones
	// Start and Time say where a partition without an offset begins, like Reset.Target and Reset.Number.
	Start Target
	Time  int64
}

// CurePlan has one change for each input partition. It has no changes if members of the group are consuming.
type CurePlan struct {
	Plan
	Refusals    int64
	NeedsChoice bool

	TransactionalIDs, Warnings, NextSteps []string
}

// PlanCure plans the offset changes after which kcoord stops refusing a group's commits. It fails if the group has members that
// may have fetched their offsets, unless req.Choice is Keep and no offset has to change. In that case it returns a plan without
// changes, so the members can go on committing.
func (pl *Planner) PlanCure(ctx context.Context, req *Cure) (*CurePlan, error) {
	if req.Choice != "" && req.Choice != GoBack && req.Choice != Keep {
		return nil, status.Errorf(codes.InvalidArgument, "the choice %q is unknown: use %q or %q", req.Choice, GoBack, Keep)
	}
	stored, g, err := pl.readRefused(ctx, req.Group)
	if err != nil {
		return nil, err
	}
	inUse := checkNoReaders(stored, g)
	if inUse != nil && req.Choice != Keep {
		return nil, inUse
	}
	refused, topicIDs, err := pl.findInputs(ctx, stored, g, req.Partitions)
	if err != nil {
		return nil, err
	}
	inputs := slices.Sorted(maps.Keys(topicIDs))
	if lacksInputs(req, refused, g) {
		return nil, askForTopics(req.Group, inputs)
	}
	mayBePassed := refused.IsPreceded || !refused.Refusals().Passed.IsZero()
	plan := &CurePlan{Plan: Plan{Group: req.Group}, Refusals: refused.Count, NeedsChoice: req.Choice == "" && mayBePassed}
	if plan.Changes, err = pl.cureChanges(ctx, req, refused, inputs); err != nil {
		return nil, err
	}
	for i, c := range plan.Changes {
		if inUse != nil && *c.New != orMinusOne(c.Current) {
			return nil, fmt.Errorf("%w. This cure must set the offset of %s-%d", inUse, c.Topic, c.Partition)
		}
		plan.Changes[i].TopicID = plannedTopicID(topicIDs[c.Topic])
	}
	keepUnmoved(plan.Changes, g.Offsets, false)
	producers, err := pl.refusedProducers(ctx, refused)
	if err != nil {
		return nil, err
	}
	for _, p := range producers {
		plan.TransactionalIDs = append(plan.TransactionalIDs, p.TransactionalID)
	}
	plan.Warnings = slices.Concat(warnOfAbsentTopics(stored, inputs), cureWarnings(req, refused, plan.Changes, inputs))
	if inUse != nil {
		plan.Changes = nil
		plan.Warnings = append(plan.Warnings, "the group's members go on reading. If a refused producer belongs to one of them, stop it first")
	} else if len(g.Members) > 0 {
		plan.Warnings = append(plan.Warnings, "the group's members wait for their offsets, and go on directly after the cure. If you have not changed or exempted the application, stop it first")
	}
	plan.NextSteps, err = pl.stepsAfterCure(req.Group)
	if mayAutoCommit(refused) {
		plan.NextSteps = slices.Insert(plan.NextSteps, 0, "Set enable.auto.commit=false in the application.")
	}
	return plan, err
}

// lacksInputs reports whether the refused commits are the only evidence of the application's input topics. Those commits may name
// just one of the topics.
func lacksInputs(req *Cure, refused *membercheck.Record, g *inspect.Group) bool {
	return len(refused.Topics) > 0 && len(refused.Inputs) == 0 && len(req.Partitions) == 0 && len(g.Offsets) == 0
}

func askForTopics(id string, known []string) error {
	format, values := "kcoord groups cure %s", []any{id}
	for _, topic := range known {
		format, values = format+" --topic %s", append(values, topic)
	}
	return status.Errorf(codes.InvalidArgument, "group %q has no offsets yet, so name all topics that its application reads. If it reads no others, run: %s",
		id, shell.Command(format, values...))
}

func mayAutoCommit(refused *membercheck.Record) bool {
	return refused.IsPreceded || refused.HasPlainCommit
}

// readRefused returns kcoord's record of a group's refused commits, and the group itself.
func (pl *Planner) readRefused(ctx context.Context, id string) (*membercheck.Record, *inspect.Group, error) {
	node := pl.Inspector.Node()
	if node == nil {
		return nil, nil, status.Error(codes.Unimplemented, "this server cannot cure groups")
	}
	s, err := node.Inspect(ctx, entity.Name{Kind: entity.Group, ID: id})
	if err != nil {
		return nil, nil, inspect.Status(err)
	}
	stored := membercheck.Stored(s)
	if stored == nil {
		return nil, nil, status.Errorf(codes.NotFound, "group %q has no refused commits to cure: kcoord groups member-check lists such groups", id)
	}
	g, err := pl.readGroup(ctx, id, s.IsGuarded)
	if err != nil {
		return nil, nil, err
	}
	refused := membercheck.Decode(stored)
	if refused.IsGuarded { // the broker owns the group, so refused may lack the latest commits: add them from the broker's offsets
		for _, o := range g.Offsets {
			refused.Commit(time.Now(), []membercheck.Offset{{TopicPartition: o.TopicPartition(), Offset: o.Offset}})
		}
	}
	return refused, g, nil
}

// checkNoReaders fails if a member of the group may already have fetched a committed offset.
func checkNoReaders(refused *membercheck.Record, g *inspect.Group) error {
	readers := *g
	readers.Members = slices.DeleteFunc(slices.Clone(g.Members), func(m cluster.Member) bool { return refused.IsWaiting(m.ID) })
	if len(g.Members) > 0 && len(readers.Members) == 0 {
		return nil
	}
	if err := checkUnused(&readers); err != nil {
		return fmt.Errorf("%w. Stop the members first. Only a cure with --keep that changes no offset works while they read", err)
	}
	return nil
}

// findInputs returns a copy of the record of refused commits, and the ids of the topics that the application is known to read.
// Both results leave out deleted topics.
func (pl *Planner) findInputs(ctx context.Context, refused *membercheck.Record, g *inspect.Group, named inspect.Selection) (*membercheck.Record, map[string][16]byte, error) {
	known := slices.AppendSeq(slices.Clone(refused.Inputs), maps.Keys(refused.Topics))
	for _, o := range g.Offsets {
		known = append(known, o.Topic)
	}
	asked := slices.DeleteFunc(named.Topics(), func(name string) bool { return !entity.IsTopicName(name) }) // drop invalid names here; PlanReset reports them
	topics, err := pl.Broker.CurrentTopics(ctx, slices.Compact(slices.Sorted(slices.Values(append(asked, known...)))))
	if err != nil {
		return nil, nil, status.Error(codes.Unavailable, err.Error())
	}
	current := func(name string) ([16]byte, bool) {
		return topics[name].ID, !errors.Is(topics[name].Err, kerr.UnknownTopicOrPartition)
	}
	known = slices.DeleteFunc(known, func(name string) bool {
		_, exists := current(name)
		return !exists
	})
	inputs := map[string][16]byte{}
	for _, name := range append(known, named.Topics()...) {
		inputs[name] = topics[name].ID
	}
	return refused.WithoutEnded(current), inputs, nil
}

// cureChanges returns the new offset of each partition that the application reads. It never moves an offset forward, except to
// the partition's log start offset.
func (pl *Planner) cureChanges(ctx context.Context, req *Cure, refused *membercheck.Record, inputs []string) (changes []Change, _ error) {
	if len(inputs) == 0 {
		return nil, nil
	}
	reset := Reset{Group: req.Group, Target: ToEarliest, RefuseFuture: true, AllowMembers: true, MayAskBroker: refused.IsGuarded}
	for _, topic := range inputs {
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
	var earlier map[entity.TopicPartition]int64
	if req.Choice != Keep {
		if earlier, err = pl.Inspector.Node().OffsetsBeforeRefusals(ctx, req.Group, refused); err != nil {
			return nil, inspect.Status(err)
		}
	}
	for _, c := range earliest.Changes {
		tp, committed, logStart := entity.PartitionOf(c.Topic, c.Partition), orMinusOne(c.Current), *c.New
		to := committed
		if req.Choice != Keep {
			to = refused.WayBack(tp, committed, earlier)
		}
		isLeftOut := slices.Contains(req.Partitions.Topics(), tp.Topic) && !req.Partitions.Has(tp.Topic, tp.Number)
		switch {
		case committed < 0 && isLeftOut && refused.Find(tp) == nil:
			continue
		case to < 0 && committed < 0:
			to, c.Note = starts[tp], "it has no offset"
		case to < 0:
			to, c.Note = max(min(starts[tp], committed), logStart), "kcoord knows no offset from before the refusal"
		case to < logStart:
			to, c.Note = logStart, fmt.Sprintf("offset %d is before the log", to)
		}
		c.New = new(to)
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

// warnOfAbsentTopics warns of the topics that have refused commits but seem deleted. The operator should confirm their deletion,
// because the brokers can leave out a topic that exists.
func warnOfAbsentTopics(stored *membercheck.Record, inputs []string) []string {
	absent := slices.DeleteFunc(slices.Sorted(maps.Keys(stored.Topics)), func(topic string) bool { return slices.Contains(inputs, topic) })
	if len(absent) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the brokers do not list %s, so the cure deletes that way back. If nobody has deleted these topics, wait until they return",
		table.FirstNames(absent, 10))}
}

func cureWarnings(req *Cure, refused *membercheck.Record, changes []Change, inputs []string) (all []string) {
	var unread []string
	for _, c := range changes {
		if p := refused.Find(entity.PartitionOf(c.Topic, c.Partition)); p != nil && (*c.New > p.WayBack || p.IsPassed) && *c.New >= max(p.Refused, 1) {
			unread = append(unread, fmt.Sprintf("%s-%d", c.Topic, c.Partition))
		}
	}
	if len(unread) > 0 {
		all = append(all, fmt.Sprintf("the new offsets are past the refused records of %s, so the application will not read these again", table.FirstNames(unread, 10)))
	}
	if mayAutoCommit(refused) {
		all = append(all, "another commit may have moved the offsets past the refused records, as an auto-commit does. Consumers would then skip them")
	}
	if refused.IsPreceded && req.Choice != Keep {
		all = append(all, "the way back is an earlier offset from the history, or else the start of the log, so records can repeat")
	}
	if len(refused.Inputs) == 0 && len(req.Partitions) == 0 && len(inputs) > 0 {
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
		return a, status.Errorf(codes.InvalidArgument, "a commit may have passed the refused records of group %q: make a plan with the choice %q or %q", plan.Group, GoBack, Keep)
	}
	refused, g, err := pl.readRefused(ctx, plan.Group)
	if err != nil {
		return a, err
	}
	if err := checkNoReaders(refused, g); err != nil && len(plan.Changes) > 0 {
		return a, err
	}
	stillRuns := status.Errorf(codes.FailedPrecondition, "kcoord has refused another commit of group %q since the plan was made: stop the refused producer, and cure the group again", plan.Group)
	if refused.Count != plan.Refusals {
		return a, stillRuns
	}
	plan.Reason, plan.IsAtBroker = history.Cured.Phrase(), refused.IsGuarded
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
