package inspect

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// FormatEventTime formats a time so that the flag --event accepts it.
func FormatEventTime(t time.Time) string { return t.UTC().Format(history.TimeLayout) }

// IsHistoryOff reports whether kcoord records no history now.
func (in *Inspector) IsHistoryOff() bool {
	n := in.Node()
	return n == nil || !n.HasHistory()
}

// ReadHistory returns the events of a group as they are stored.
func ReadHistory(ctx context.Context, n *coordinator.Node, id string, queries ...history.Query) (all []history.Event, _ error) {
	for _, q := range queries {
		if n == nil {
			break
		}
		events, err := n.GroupHistory(ctx, id, q)
		if err != nil {
			return nil, HistoryStatus(ctx, err)
		}
		all = append(all, events...)
	}
	return all, nil
}

// HistoryStatus converts the error of a read of the history to a gRPC status.
func HistoryStatus(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return status.FromContextError(ctx.Err()).Err()
	}
	return Status(err)
}

// Around splits a query into two: one for the events before a time, and one for the rest. A read that reaches its limit drops the
// oldest events, so a single query could lose the events just before that time.
func Around(at time.Time, q history.Query) []history.Query {
	before, since := q, q
	before.Until, before.WithCurrent, since.Since = time.UnixMilli(max(at.UnixMilli(), 0)-1), false, at
	return []history.Query{before, since}
}

// ListPatience is how long a request that lists the history's events waits for the brokers. It is short, because the history must
// stay readable while the brokers are down.
const ListPatience = time.Second

// Events returns the events of a group as users see them.
func (in *Inspector) Events(ctx context.Context, topics LogRanges, id string, q history.Query) (events []history.Event, warnings []string, err error) {
	asked := q
	q.Kinds = slices.DeleteFunc(slices.Clone(q.Kinds), func(k history.Kind) bool { return slices.Contains(restore.Evidence, k) })
	if len(q.Kinds) == len(asked.Kinds) {
		events, err = ReadHistory(ctx, in.Node(), id, q)
		return events, nil, err
	}
	events, warnings, err = in.JudgedEvents(ctx, topics, id, asked.Until, ListPatience)
	events = slices.DeleteFunc(events, func(e history.Event) bool {
		return e.Standing == history.Ordinary || !asked.HasKind(e.Kind) || !asked.Overlaps(e.At, e.At)
	})
	if err != nil || len(q.Kinds) == 0 {
		return events, warnings, err
	}
	others, err := ReadHistory(ctx, in.Node(), id, q)
	return history.InOrder(append(others, events...)), warnings, err
}

// JudgedEvents returns the events that concern a group's offsets, as restore.Judge classifies them. It omits the periodic samples
// of the offsets. If there are too many events and the argument until is not zero, it prefers the events up to that time.
func (in *Inspector) JudgedEvents(ctx context.Context, brokers LogRanges, id string, until time.Time, patience time.Duration) (_ []history.Event, warnings []string, _ error) {
	j, err := in.JudgedHistory(ctx, brokers, id, until, patience)
	return j.Events, j.Warnings, err
}

// Judged is the result of JudgedHistory.
type Judged struct {
	Events   []history.Event
	Warnings []string
	// Current has the offsets that the group had at kcoord just before its events were read, in the field After.
	Current []history.Change
}

// JudgedHistory is like JudgedEvents, but also returns the offsets that the events explain.
func (in *Inspector) JudgedHistory(ctx context.Context, brokers LogRanges, id string, until time.Time, patience time.Duration) (j Judged, _ error) {
	if n := in.Node(); n != nil && in.CheckCommits != nil {
		ctx, cancel := context.WithTimeout(ctx, patience)
		in.CheckCommits(ctx, n)
		cancel()
	}
	queries := []history.Query{{Kinds: restore.Evidence, WithCurrent: true}}
	if !until.IsZero() {
		queries = Around(until.Add(time.Millisecond), queries[0])
	}
	events, err := ReadHistory(ctx, in.Node(), id, queries...)
	if len(events) == 0 {
		return j, err
	}
	events, current := events[:len(events)-1], events[len(events)-1]
	j.Current = current.Changes
	j.Events = restore.Judge(events, current, func(topics []string) map[entity.TopicPartition]history.Position {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		logs, err := brokers.SharedRanges(ctx, topics)
		if err != nil {
			j.Warnings = []string{fmt.Sprintf("kcoord could not check all partitions for a jump over deleted records: %v", err)}
		}
		return LogStarts(logs, topics)
	})
	return j, nil
}

// LogStarts returns the first position of each partition of some topics.
func LogStarts(logs lag.Ranges, topics []string) map[entity.TopicPartition]history.Position {
	partitions := 0
	for _, topic := range topics {
		partitions += len(logs[topic])
	}
	starts := make(map[entity.TopicPartition]history.Position, partitions)
	for _, topic := range topics {
		for n, log := range logs[topic] {
			starts[entity.PartitionOf(topic, n)] = history.Position{Offset: log.Start, TopicID: log.TopicID}
		}
	}
	return starts
}
