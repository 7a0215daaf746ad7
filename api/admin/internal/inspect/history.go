package admin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/history"
	"github.com/kcoord/kcoord/internal/history/restore"
)

// readHistory returns the events of a group as they are stored.
func readHistory(ctx context.Context, n *coordinator.Node, id string, queries ...history.Query) (all []history.Event, _ error) {
	for _, q := range queries {
		if n == nil {
			break
		}
		events, err := n.GroupHistory(ctx, id, q)
		if err != nil {
			return nil, historyStatus(ctx, err)
		}
		all = append(all, events...)
	}
	return all, nil
}

func historyStatus(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return status.FromContextError(ctx.Err()).Err()
	}
	return coordinatorStatus(err)
}

// around splits a query at a time. A long read leaves out its oldest events, so this keeps those just before the time.
func around(at time.Time, q history.Query) []history.Query {
	before, since := q, q
	before.Until, before.WithCurrent, since.Since = time.UnixMilli(max(at.UnixMilli(), 0)-1), false, at
	return []history.Query{before, since}
}

// listPatience is how long a list of events waits for the brokers. The history must stay readable while they are down.
const listPatience = time.Second

// readEvents returns the events of a group as users see them.
func (h *historyService) readEvents(ctx context.Context, id string, q history.Query) (events []history.Event, warnings []string, err error) {
	asked := q
	q.Kinds = slices.DeleteFunc(slices.Clone(q.Kinds), func(k history.Kind) bool { return slices.Contains(restore.Evidence, k) })
	if len(q.Kinds) == len(asked.Kinds) {
		events, err = readHistory(ctx, h.node(), id, q)
		return events, nil, err
	}
	events, warnings, err = h.judge(ctx, id, asked.Until, listPatience)
	events = slices.DeleteFunc(events, func(e history.Event) bool { return !asked.HasKind(e.Kind) || !asked.Overlaps(e.At, e.At) })
	if err != nil || len(q.Kinds) == 0 {
		return events, warnings, err
	}
	others, err := readHistory(ctx, h.node(), id, q)
	events = append(others, events...)
	slices.SortStableFunc(events, func(a, b history.Event) int { return a.At.Compare(b.At) })
	return events, warnings, err
}

// judge returns all events that concern the offsets of a group, except its samples. If they are too many, it prefers those
// up to the time until, which may be zero.
func (h *historyService) judge(ctx context.Context, id string, until time.Time, patience time.Duration) (_ []history.Event, warnings []string, _ error) {
	queries := []history.Query{{Kinds: restore.Evidence, WithCurrent: true}}
	if !until.IsZero() {
		queries = around(until.Add(time.Millisecond), queries[0])
	}
	events, err := readHistory(ctx, h.node(), id, queries...)
	if len(events) == 0 {
		return nil, nil, err
	}
	events, current := events[:len(events)-1], events[len(events)-1]
	events = restore.Judge(events, current, func(topics []string) map[entity.TopicPartition]history.Position {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		logs, err := h.broker.logRanges(ctx, topics)
		if err != nil {
			warnings = []string{fmt.Sprintf("kcoord could not check all partitions for a jump over deleted records: %v", err)}
		}
		return logStarts(logs, topics)
	})
	return events, warnings, nil
}
