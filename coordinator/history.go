package coordinator

import (
	"context"
	"time"

	"github.com/kcoord/kcoord/coordinator/internal/extras/historystore"
	"github.com/kcoord/kcoord/internal/model/history"
)

type (
	// HistoryConfig contains the settings of the history.
	HistoryConfig = historystore.Config
	// HistoryStats describes the size of the history.
	HistoryStats = historystore.Stats
)

// IsDisposable reports whether a log may drop the tombstone of a key at once, because no reader of the log needs it.
func IsDisposable(key []byte) bool { return history.IsKey(key) }

// ConfigureHistory changes the limits and the sample interval of the history. It ignores the field Enabled.
func (n *Node) ConfigureHistory(c HistoryConfig) { n.history.Configure(c) }

// HistoryStats returns the size of the history. It does not wait.
func (n *Node) HistoryStats() HistoryStats { return n.history.Stats() }

// HasHistory reports whether the node records a history. A node that records none can still read the history that was recorded
// earlier, until that history expires.
func (n *Node) HasHistory() bool { return n.o.History.Enabled }

// SampleSpacing returns the usual time between two samples of a group's offsets in the history, for samples of the given age. It
// assumes that the group keeps committing. The actual time is longer if the group's history was trimmed to save space.
func (n *Node) SampleSpacing(age time.Duration) time.Duration { return n.history.Spacing(age) }

// GroupHistory returns the durable events of a group, oldest first. It includes all events that were acknowledged before the
// call, and does not load the group.
//
// A sample of the group's offsets has the kind Progress, and lists all partitions of the group. It comes before other events with
// the same time. The memory of a result is limited. If there are too many samples, GroupHistory drops some evenly, but keeps the
// latest one. If there are too many other events, the result starts at a later time.
func (n *Node) GroupHistory(ctx context.Context, id string, q history.Query) ([]history.Event, error) {
	var current []history.Event
	if q.WithCurrent && !n.HasGroup(id) {
		current = n.watcher.Current(id)
		q.WithCurrent = current == nil
	}
	events, err := n.history.Group(ctx, int(n.groups.Partition(id)), id, q)
	return append(events, current...), err
}

// TakeHistoryNews returns the events of groups since its previous call. Only the admin API may call it.
func (n *Node) TakeHistoryNews() history.News { return n.history.TakeNews() }

// AddLogStarts records in the history that a commit has jumped over deleted records: the old offsets were below the start of
// their logs, and the new ones are not. The argument commit is the key of the commit's event. The list starts must not be empty.
func (n *Node) AddLogStarts(ctx context.Context, commit history.Key, starts []history.LogStart) error {
	return n.history.AddLogStarts(ctx, int(n.groups.Partition(commit.ID)), commit, starts)
}

// AddDismissal stores that an operator has dismissed some events of a group. events must not be empty. Only the admin API may
// call it.
func (n *Node) AddDismissal(ctx context.Context, id string, by history.Actor, events []history.EventID) error {
	return n.history.AddDismissal(ctx, int(n.groups.Partition(id)), id, by, events)
}

// AddLogSamples adds samples of the start and end offsets of some topics' partitions to the history. The samples of a topic must
// be sorted by time.
func (n *Node) AddLogSamples(ctx context.Context, byTopic map[string][]history.LogSample) error {
	return n.history.AddLogSamples(ctx, byTopic)
}

// LogSamples returns the start and end offsets that the history has recorded for the partitions of a topic, oldest first. It
// includes the samples of deleted topics with the same name.
func (n *Node) LogSamples(ctx context.Context, topic string) ([]history.LogSample, error) {
	return n.history.LogSamples(ctx, topic)
}

// HistoryPauses returns an event of the kind Gap for each period during which the history was turned off. These gaps apply to all
// groups.
func (n *Node) HistoryPauses() ([]history.Event, error) { return n.history.Pauses() }

// HistorySetbacks returns the periods in which the clock may have been behind. Events of these periods may have timestamps that
// are too early.
func (n *Node) HistorySetbacks() []history.Setback { return n.calendar.Setbacks() }

// StreamsTopics returns the internal topics of a Kafka Streams application, as far as the history has recorded them. It includes
// deleted topics.
func (n *Node) StreamsTopics(group string) (map[string]history.StreamsTopic, error) {
	return n.history.StreamsTopics(group + "-")
}

// DeletedGroups visits the groups that were deleted or have expired, and do not exist now. The events have no Changes.
func (n *Node) DeletedGroups(ctx context.Context, visit func(id string, e history.Event)) error {
	return n.history.Deleted(ctx, func(id string, e history.Event) {
		// The broker can still have a copy of a group that was deleted in kcoord. Such a copy does not count as an existing
		// group, unless it has members or was used after the deletion.
		g, exists := n.watcher.Find(id)
		if !exists || e.Source == history.Coordinated && e.At.After(g.Committed) && e.At.After(g.Rebalanced) && g.Members == 0 {
			visit(id, e)
		}
	})
}

// ChangedGroups visits the groups that may have events in the time range of a query. The periodic samples of a group's offsets do
// not count as events here. A group may be visited more than once. cursor is 0, or the value next from an earlier call on this
// node. With such a value, ChangedGroups may skip the groups that have had no events since that call.
func (n *Node) ChangedGroups(ctx context.Context, q history.Query, cursor int64, visit func(id string)) (next int64, _ error) {
	return n.history.ChangedGroups(ctx, q, cursor, visit)
}

// TxnHistory is like GroupHistory, for a transactional id.
func (n *Node) TxnHistory(ctx context.Context, id string, q history.Query) ([]history.Event, error) {
	shard := int(n.txns.Partition(id))
	return n.history.Txn(ctx, shard, shard+1, id, q)
}

// TxnShardHistories returns the shard-wide history of each transaction shard, one shard after the other. A shard-wide history
// contains copies of events of the shard's transactional ids. The shard stores it under the empty transactional id. The query
// applies to each shard separately.
func (n *Node) TxnShardHistories(ctx context.Context, q history.Query) ([]history.Event, error) {
	return n.history.Txn(ctx, 0, len(n.txns), "", q)
}
