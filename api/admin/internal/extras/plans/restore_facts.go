package plans

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// Moment says which earlier offsets a Restore brings back.
type Moment int

// The points in time to which a Restore can go back.
const (
	BeforeLatestChange Moment = iota + 1
	BeforeChange              // before the change that happened at Restore.Time
	AtTime                    // the offsets that the group had at Restore.Time
	BeforeDeletion            // before the group was deleted
	beforeChosen              // before the changes in Restore.chosen, which an undo of many groups has chosen
)

// Restore is a request for a plan that brings back a group's earlier offsets.
type Restore struct {
	Group      string
	Partitions inspect.Selection
	Moment     Moment
	Time       time.Time
	// Behind is how far kcoord's clock is behind the caller's. It is not negative.
	Behind time.Duration

	MayAskBroker, AllowMembers bool
	// Force accepts a risky restore with a warning. Without Force, such a restore is refused.
	Force bool

	isOneOfMany bool // set by PlanMany, where it is not an error if a group needs no plan
	chosen      chosenChanges
}

// RestorePlan is the result of PlanRestore.
type RestorePlan struct {
	Plan     Plan
	Reverses history.Event // the change that the plan reverses; zero for AtTime
	Warnings []string
}

// planPatience is how long a plan waits for the first read of the broker's log. It is shorter than the time limit of kcoord's commands.
const planPatience = 20 * time.Second

// PlanRestore plans a reset to earlier offsets. It reads the current offsets first, and the history second. If the offsets change
// between the two reads, the plan expects the old values, so Apply refuses it.
func (pl *Planner) PlanRestore(ctx context.Context, req *Restore) (*RestorePlan, error) {
	g, err := pl.readGroupToRestore(ctx, req.Group, req.MayAskBroker)
	if err != nil {
		return nil, err
	}
	if err := checkUnused(g); err != nil && !req.AllowMembers {
		return nil, err
	}
	plan, err := pl.planFor(ctx, req, g)
	if err == nil && req.Moment == AtTime {
		plan.Warnings = append(plan.Warnings, req.warnOfClock(req.Time)...)
	}
	return plan, err
}

func (pl *Planner) planFor(ctx context.Context, req *Restore, g *inspect.Group) (*RestorePlan, error) {
	id := req.Group
	f := restoreFacts{Committed: g.Offsets, IsOff: pl.Inspector.IsHistoryOff(), Topics: func(names []string) (map[string]restoreTopic, error) { return pl.topics(ctx, names) }}
	n := pl.Inspector.Node()
	f.IsWatching = inspect.IsWatching(n)
	patience := inspect.ListPatience // wait only briefly for the broker's log: a group that kcoord owns or has deleted does not need it
	if g.IsAtBroker {
		patience = planPatience
	}
	syncErr := pl.verify(ctx, id, patience)
	readPauses := n.HistoryPauses
	if kept := req.chosen.history; kept.explains(g) {
		f.Events, readPauses = kept.events, func() ([]history.Event, error) { return kept.pauses, nil }
	} else if err := pl.addEvents(ctx, req, &f); err != nil {
		return nil, err
	}
	switch {
	case syncErr != nil && (g.IsAtBroker || len(f.Events) == 0 || isLatestEventFromBroker(f.Events)):
		return nil, status.Errorf(codes.Unavailable, "the history may lack the latest changes of group %q, so try again later: %v", id, syncErr)
	case syncErr != nil:
		f.Warnings = append(f.Warnings, "the history may lack changes at the broker: "+syncErr.Error())
	case len(f.Events) > 0, f.IsOff:
	case g.IsAtBroker && !inspect.IsWatching(n):
		return nil, status.Errorf(codes.NotFound, "the broker owns group %q, which has no history: set watch.enable=true, and restart kcoord", id)
	case g.IsMissing() && req.isOneOfMany:
		return nil, errUnconcerned
	case g.Code != 0:
		return nil, inspect.GroupStatus(g.Code, id)
	}
	// If the group was deleted, restore it at its last owner, which is either kcoord or the broker.
	if g.IsMissing() && req.MayAskBroker && len(f.Events) > 0 && !g.IsAtBroker {
		g.IsAtBroker = isLatestEventFromBroker(f.Events)
	}
	f.isRecorded = !f.IsOff && (f.IsWatching || !g.IsAtBroker)
	if g.IsAtBroker && !req.isOneOfMany {
		f.Warnings = append(f.Warnings, inspect.SampledWarning(n)...)
	}
	if err := pl.addSharedHistory(id, &f, readPauses); err != nil {
		return nil, inspect.HistoryStatus(ctx, err)
	}
	f.startAdvice = func(after time.Time) string { return pl.startAdvice(ctx, req, g, after) }
	resp, err := planRestore(req, f)
	if err != nil {
		return nil, err
	}
	resp.Plan.State, resp.Plan.IsAtBroker = g.State, g.IsAtBroker
	return resp, nil
}

func (pl *Planner) readGroupToRestore(ctx context.Context, id string, mayAskBroker bool) (*inspect.Group, error) {
	g, err := pl.readGroup(ctx, id, mayAskBroker)
	isMissingAtBroker := err == nil && g.IsAtBroker && g.IsMissing()
	if n := pl.Inspector.Node(); n != nil && (inspect.IsAtBroker(err) || isMissingAtBroker) { // look up the group's owner again, because the owner of new groups may just have changed
		n.Owners(ctx, []ownership.Question{{Name: entity.Name{Kind: entity.Group, ID: id}, Recheck: true, NoWait: true}})
		g, err = pl.readGroup(ctx, id, mayAskBroker)
	}
	if inspect.IsAtBroker(err) { // the error advises moving the group to kcoord, which is impossible for a deleted group
		err = status.Errorf(codes.NotFound, "%v; if the group was deleted, it counts as new: let kcoord own new groups with kcoord groups take '.*', and exclude it from broker.groups", err)
	}
	return g, err
}

// isLatestEventFromBroker reports whether the latest event in a group's history happened at the broker. If so, the broker was the
// group's last known owner. It skips the periodic samples of the offsets, because they do not say who owned the group.
func isLatestEventFromBroker(events []history.Event) bool {
	for _, e := range slices.Backward(events) {
		if e.Kind != history.Progress {
			return e.Source != history.Coordinated
		}
	}
	return false
}

// addEvents reads the events that a plan needs.
func (pl *Planner) addEvents(ctx context.Context, req *Restore, f *restoreFacts) (err error) {
	var until time.Time
	switch req.Moment {
	case AtTime:
		f.Events, err = inspect.ReadHistory(ctx, pl.Inspector.Node(), req.Group, inspect.Around(req.earlier(req.Time), history.Query{})...)
		return err
	case BeforeDeletion:
		f.Events, err = inspect.ReadHistory(ctx, pl.Inspector.Node(), req.Group, history.Query{Kinds: restore.Evidence})
		return err
	case BeforeChange:
		until = req.Time.Add(time.Second) // Time may be in whole seconds: see restore.UndoAt
	}
	f.Events, f.Warnings, err = pl.Inspector.JudgedEvents(ctx, pl.Broker, req.Group, until, pl.Broker.Timeout)
	return err
}

// addSharedHistory reads the parts of the history that belong to no single group.
func (pl *Planner) addSharedHistory(id string, f *restoreFacts, readPauses func() ([]history.Event, error)) error {
	if len(f.Events) == 0 {
		return nil
	}
	n := pl.Inspector.Node()
	pauses, err := readPauses()
	if err != nil {
		return err
	}
	f.Events = history.InOrder(append(pauses, f.Events...))
	f.setbacks = n.HistorySetbacks()
	f.TopicsSince = n.HistoryStats().TopicsSince
	f.StreamsTopics, err = n.StreamsTopics(id)
	for topic := range f.StreamsTopics {
		if hasLongerGroup(n, id, topic) {
			delete(f.StreamsTopics, topic)
		}
	}
	return err
}

// hasLongerGroup reports whether a Streams internal topic may belong to another group with a longer id. For example,
// "app-v2-store-changelog" matches the group "app", but also the group "app-v2".
func hasLongerGroup(n *coordinator.Node, id, topic string) bool {
	for end := len(id) + 1; end < strings.LastIndex(topic, "-"); end++ {
		if topic[end] != '-' {
			continue
		}
		if _, isWatched := n.Watcher().Find(topic[:end]); isWatched || n.HasGroup(topic[:end]) {
			return true
		}
	}
	return false
}

// topics describes the named topics, and leaves out those that do not exist. A partition without a leader causes no error, so
// that the other partitions can still be restored.
func (pl *Planner) topics(ctx context.Context, names []string) (map[string]restoreTopic, error) {
	if names = slices.DeleteFunc(names, func(name string) bool { return !entity.IsTopicName(name) }); len(names) == 0 {
		return nil, nil
	}
	details, err := pl.Broker.CurrentTopics(ctx, names)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return nil, status.Error(codes.PermissionDenied, "kcoord's account may not describe a topic of the group: give it the right Describe on the topics")
	} else if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	logs, _ := pl.Broker.SharedRanges(ctx, names) // the plan warns of each partition that is missing here
	topics := map[string]restoreTopic{}
	for _, name := range names {
		switch t, has := details[name]; {
		case !has, errors.Is(t.Err, kerr.UnknownTopicOrPartition):
		case t.Err != nil:
			return nil, status.Errorf(codes.Unavailable, "%s: %v", name, t.Err)
		default:
			topics[name] = restoreTopic{ID: t.ID, Partitions: int32(len(t.Partitions)), Logs: logs[name]}
		}
	}
	return topics, nil
}
