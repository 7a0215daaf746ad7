package plans

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/history"
)

// kcoord removes the offsets of a topic that seems deleted, and usually puts them back if the topic returns. This file lets plans
// restore them in the other cases: the group has moved back to the broker meanwhile, the topic has no id, or the operator knows
// that a new topic has the same records.

// planRestore returns the plan for a request, with its warnings.
func planRestore(req *Restore, f restoreFacts) (*RestorePlan, error) {
	r, err := findRemovals(f.Events, f.Topics)
	if err != nil {
		return nil, err
	}
	f.Events = r.withSameTopicsReversible()
	plan, err := planFromEvents(req, f)
	if status.Code(err) != codes.NotFound || len(r.topics) == 0 {
		return plan, err
	}

	// The history has nothing else to undo. So the operator must mean the offsets that kcoord removed when their topic seemed
	// deleted. With --force, the plan restores them to the current topic of the same name, whatever its topic id.
	f.Events = withReversibleRemovals(r.events, func(c history.Change) bool {
		_, exists := r.topics[c.Topic]
		return exists
	})
	forced := *req
	forced.Force = true
	plan, forcedErr := planFromEvents(&forced, f)
	switch {
	case forcedErr != nil:
		return nil, err
	case req.Force:
		return plan, nil
	}
	return nil, status.Errorf(codes.NotFound, "these offsets of group %q belong to a deleted topic: if the new topic of that name has the same records, add --force", req.Group)
}

// adviceOnRemoval tells the operator if kcoord removed the offsets of missing topics after the change that the plan reverses. The
// operator may mean to undo that removal instead.
func (p *restorePlanner) adviceOnRemoval(topics []string) string {
	if p.moment != BeforeLatestChange {
		return ""
	}
	reversed := p.result.Reverses
	for _, e := range slices.Backward(p.Events) {
		hasTopic := slices.ContainsFunc(e.Changes, func(c history.Change) bool { return slices.Contains(topics, c.Topic) })
		if isRemoval(&e) && hasTopic && e.At.After(reversed.At) {
			return fmt.Sprintf("; this plan reverses the change at %s, and not the topic's deletion, which --event %s selects",
				inspect.FormatEventTime(reversed.At), inspect.FormatEventTime(e.At))
		}
	}
	return ""
}

// removals describes the topics whose offsets a group has lost.
type removals struct {
	events []history.Event         // the result of withoutReturned
	topics map[string]restoreTopic // the existing topics that have the names of the removed ones
	denied []string                // the topics that kcoord may not describe; the rights on a deleted topic are often revoked
}

func findRemovals(events []history.Event, lookUp func([]string) (map[string]restoreTopic, error)) (r removals, err error) {
	var names []string
	if r.events, names = withoutReturned(events); len(names) == 0 {
		return r, nil
	}
	if r.topics, err = lookUp(slices.Clone(names)); status.Code(err) != codes.PermissionDenied {
		return r, err
	}
	r.topics = map[string]restoreTopic{}
	for _, name := range names {
		found, err := lookUp([]string{name})
		if status.Code(err) == codes.PermissionDenied {
			r.denied = append(r.denied, name)
		} else if err != nil {
			return r, err
		}
		maps.Copy(r.topics, found)
	}
	return r, nil
}

// withSameTopicsReversible returns the group's events, changed so that an undo can bring back some offsets that kcoord has
// removed. These are the offsets of topics that seemed deleted, but now exist with the same topic id.
func (r removals) withSameTopicsReversible() []history.Event {
	if len(r.topics) == 0 {
		return r.events
	}
	return withReversibleRemovals(r.events, func(c history.Change) bool {
		return restore.IdentityOf(c.Before.TopicID, r.topics[c.Topic].ID) == restore.SameTopic
	})
}

// deniedRemoval says when kcoord removed a group's offsets of a topic. The topic is one that kcoord's account may not describe.
type deniedRemoval struct {
	group, topic string
	at           time.Time
}

// deniedOf lists the times at which kcoord removed a group's offsets of a topic in r.denied. kcoord's account may not describe
// these topics. deniedOf considers only the removals within the request's time range and partitions.
func (r removals) deniedOf(group string, req *RestoreMany) (found []deniedRemoval) {
	times := history.Query{Since: req.since(), Until: req.Until}
	for _, e := range r.events {
		if !isRemoval(&e) || !times.Overlaps(e.At, e.At) {
			continue
		}
		for _, c := range e.Changes {
			if slices.Contains(r.denied, c.Topic) && req.Each.Partitions.Has(c.Topic, c.Partition) {
				found = append(found, deniedRemoval{group, c.Topic, e.At})
			}
		}
	}
	return slices.Compact(found)
}

// cachedTopics is like Planner.topics, but reuses the answer for a list of names. It is safe for concurrent use.
func (pl *Planner) cachedTopics(ctx context.Context) func([]string) (map[string]restoreTopic, error) {
	type answer struct {
		topics map[string]restoreTopic // the existing topics that have the names of removed ones
		err    error
	}
	var answers sync.Map
	return func(names []string) (map[string]restoreTopic, error) {
		key := strings.Join(names, " ")
		if known, has := answers.Load(key); has {
			return known.(answer).topics, known.(answer).err
		}
		topics, err := pl.topics(ctx, names)
		answers.Store(key, answer{topics, err})
		return topics, err
	}
}

// isRemoval reports whether an event says that kcoord has removed offsets because their topic seemed deleted. It is false for the
// broker's groups, because the broker knows for certain whether a topic was deleted.
func isRemoval(e *history.Event) bool {
	return e.Origin() == history.TopicDeleted && e.Source == history.Coordinated
}

// withoutReturned filters a group's events. kcoord removes the offsets of a topic that seems deleted, and puts them back if the
// topic returns. The result rest omits the removals that were reversed in this way. The result removed lists the topics whose
// offsets are still removed.
func withoutReturned(events []history.Event) (rest []history.Event, removed []string) {
	type topic struct {
		name string
		id   [16]byte
	}
	hasReturned, names := map[topic]bool{}, map[string]bool{}
	for _, e := range slices.Backward(events) {
		switch {
		case e.Origin() == history.TopicReturned:
			for _, c := range e.Changes {
				hasReturned[topic{c.Topic, c.After.TopicID}] = true
			}
			continue
		case isRemoval(&e):
			e.Changes = slices.DeleteFunc(slices.Clone(e.Changes), func(c history.Change) bool { return hasReturned[topic{c.Topic, c.Before.TopicID}] })
			for _, c := range e.Changes {
				names[c.Topic] = true
			}
		}
		rest = append(rest, e)
	}
	slices.Reverse(rest)
	return rest, slices.Sorted(maps.Keys(names))
}

// withReversibleRemovals returns the events, changed so that an undo can bring back some of the offsets that kcoord removed when
// their topic seemed deleted. It splits each event that records such a removal. The changes that isReversible selects go into a
// separate event, which an undo can reverse.
func withReversibleRemovals(events []history.Event, isReversible func(history.Change) bool) (all []history.Event) {
	for _, e := range events {
		if isRemoval(&e) && slices.ContainsFunc(e.Changes, isReversible) {
			missing := e
			missing.Detail = history.TopicMissing.Phrase()
			missing.Changes = slices.DeleteFunc(slices.Clone(e.Changes), func(c history.Change) bool { return !isReversible(c) })
			e.Changes = slices.DeleteFunc(slices.Clone(e.Changes), isReversible)
			all = append(all, missing)
		}
		all = append(all, e)
	}
	return all
}
