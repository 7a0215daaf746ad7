package lags

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/panics"
)

// These constants limit how much of the groups' histories a computation of the lag reads. The facts from a group's history are
// called its past: see lag.Past.
const (
	// maxPasts limits how many groups' histories one computation of the lag reads. The other groups keep their previous result.
	maxPasts = 200
	// pastReaders is the number of concurrent reads of the history. Each read waits for the sync of its shard.
	pastReaders = 8
	// maxPastEvents limits how many rebalances and samples one read of a group's history returns.
	maxPastEvents = 200
)

// readPasts reads the history of the late groups, and of the groups with many recent rebalances. If there are too many groups for
// one call, it prefers those whose history it has not read for the longest time.
func (s nodeSource) readPasts(ctx context.Context, snapshot *lag.Snapshot, late []string, previous map[string]*lag.Past) (map[string]*lag.Past, error) {
	type candidate struct {
		id        string
		readAt    int64 // the sort key: when the group's history was last read. If it never was, -1 for a group with isUnusual, else 0
		isUnusual bool  // the group has had many recent rebalances
		past      *lag.Past
	}
	unusual, err := s.node.OftenRebalancedGroups(context.WithoutCancel(ctx)) // not canceled: every computation needs this list, and only the first call is slow
	pasts, isUnusual := map[string]*lag.Past{}, make(map[string]bool, len(unusual))
	var candidates []candidate
	for i, id := range slices.Concat(unusual, late) {
		if isUnusual[id] {
			continue
		}
		c := candidate{id: id, isUnusual: i < len(unusual), past: previous[id]}
		if c.isUnusual {
			if g, exists := s.find(snapshot, id); !exists || g.Rule.IsIgnored {
				continue
			}
			isUnusual[id] = true
			if c.past == nil {
				c.past, c.readAt = &lag.Past{}, -1
			}
		}
		if c.past != nil {
			pasts[id], c.readAt = c.past, cmp.Or(c.readAt, max(c.past.ReadAt.UnixMilli(), 0))
		}
		candidates = append(candidates, c)
	}
	if len(candidates) > maxPasts {
		slices.SortFunc(candidates, func(a, b candidate) int { return cmp.Compare(a.readAt, b.readAt) })
		candidates = candidates[:maxPasts]
	}
	var readers errgroup.Group
	readers.SetLimit(pastReaders)
	for i := range candidates {
		c := &candidates[i]
		readers.Go(func() error {
			return panics.Catch(func() {
				g, _ := s.find(snapshot, c.id)
				c.past, _ = s.readPast(ctx, &g) // after an error, the previous result stays
			})
		})
	}
	err = cmp.Or(readers.Wait(), err)
	for _, c := range candidates {
		if c.past != nil {
			pasts[c.id] = c.past
		}
	}
	return pasts, err
}

// readPast derives the facts about a group's rebalances and progress from its history. It returns nil after an error.
func (s nodeSource) readPast(ctx context.Context, g *lag.Group) (*lag.Past, error) {
	slowest := g.Slowest()
	past := &lag.Past{ReadAt: time.Now(), Position: lag.PositionOf(&slowest), Rebalanced: g.Rebalanced()}
	rebalances, err := s.node.GroupHistory(ctx, g.ID, history.Query{Kinds: []history.Kind{history.Rebalanced}, Last: maxPastEvents})
	if err != nil {
		return nil, err
	}
	past.Rebalances = recentRebalances(rebalances, hasTopics(g), g.At())
	if n := len(rebalances); n > 0 && rebalances[n-1].Rebalance != nil && rebalances[n-1].Rebalance.MemberCount == 0 {
		past.Emptied = rebalances[n-1].At
	}
	if g.IsLate() {
		samples, err := s.node.GroupHistory(ctx, g.ID, history.Query{Kinds: []history.Kind{history.Progress}, Last: maxPastEvents})
		if err != nil {
			return nil, err
		}
		slowest, past.Progress = findStanding(samples, slowest, g.Late(), g.At())
		past.Position = lag.PositionOf(&slowest)
		past.MembersSince, past.Reader = membersSince(rebalances, g.At()), s.readerOf(ctx, g, &slowest)
	}
	return past, nil
}

// readerOf returns the member that has a partition, if it is known.
func (s nodeSource) readerOf(ctx context.Context, g *lag.Group, p *diagnosis.Partition) (c diagnosis.Client) {
	if g.IsAtBroker {
		c.ID, c.Host = s.node.Watcher().Reader(g.ID, p.Topic, p.Number)
		return c
	}
	if g.Members == 0 { // there is no member to find, and a request would load an evicted group into memory
		return c
	}
	own, err := inspect.Of(s.node).Group(ctx, g.ID, false)
	if err != nil {
		return c
	}
	for _, m := range own.Members {
		for _, t := range m.Reads.Assigned {
			if t.Topic == p.Topic && slices.Contains(t.Partitions, p.Number) {
				c = diagnosis.Client{ID: m.ClientID, Host: m.Host}
			}
		}
	}
	return c
}

func hasTopics(g *lag.Group) bool {
	for range g.AllTopics() {
		return true
	}
	return false
}

// recentRebalances returns the recent rebalances that may indicate a fault. In a group without topics, a rebalance counts only if
// a member joined or left, because Kafka Connect's workers rebalance twice for each new connector.
func recentRebalances(events []history.Event, hasTopics bool, now time.Time) (recent []diagnosis.Rebalance) {
	for _, e := range events {
		if e.Rebalance == nil || now.Sub(e.At) >= diagnosis.RebalanceWindow {
			continue
		}
		if !hasTopics && len(e.Rebalance.Joined)+len(e.Rebalance.Left) == 0 {
			continue
		}
		by := e.By
		if e.Source != history.Coordinated { // kcoord cannot see who caused a rebalance at the broker, so blame the member that joined or left
			by = e.Presumed
		}
		recent = append(recent, diagnosis.Rebalance{
			At: e.At, Count: max(e.Count, 1), By: diagnosis.Client{ID: by.ClientID, Host: by.Host}, Cause: e.Rebalance.Cause, Members: e.Rebalance.MemberCount,
		})
	}
	return recent
}

// membersSince returns the time since which a group has certainly had members, or zero if the history has no rebalance.
func membersSince(rebalances []history.Event, now time.Time) (since time.Time) {
	for _, e := range slices.Backward(rebalances) {
		if e.Rebalance == nil || e.Rebalance.MemberCount == 0 {
			if since.IsZero() { // the first member is still joining
				return now
			}
			break
		}
		since = e.At
	}
	return since
}

// findStanding looks for a lagging partition whose committed offset has not moved for at least diagnosis.Late. It returns that
// partition and its progress. It checks the argument slowest first, and then the partitions in late. If all offsets are moving,
// it returns slowest.
func findStanding(samples []history.Event, slowest diagnosis.Partition, late iter.Seq[diagnosis.Partition], now time.Time) (diagnosis.Partition, diagnosis.Progress) {
	isOld := func(t time.Time) bool { return !t.IsZero() && now.Sub(t) >= diagnosis.Late }
	progress := progressOf(samples, &slowest, now)
	if isOld(slowest.Committed) || isOld(progress.StillSince) {
		return slowest, progress
	}
	for p := range late {
		if other := progressOf(samples, &p, now); isOld(other.StillSince) {
			return p, other
		}
	}
	return slowest, progress
}

// progressOf finds how a group's offset in a partition has moved. It compares the current offset with the history's periodic
// samples of the group's offsets.
func progressOf(samples []history.Event, p *diagnosis.Partition, now time.Time) (progress diagnosis.Progress) {
	// The commit rate is measured over a time span that is long enough for several commits, and short enough to be recent.
	const minSpan, maxSpan = 30 * time.Second, 15 * time.Minute
	isStill := true
	for _, e := range slices.Backward(samples) {
		i := slices.IndexFunc(e.Changes, func(c history.Change) bool { return c.Partition == p.Number && c.Topic == p.Topic })
		if i < 0 || e.Changes[i].After.Offset > p.Offset { // the sampled offset can be above p.Offset if the group was reset since, or if the sample was taken after p was read
			break
		}
		offset := e.Changes[i].After.Offset
		if isStill = isStill && offset == p.Offset; isStill {
			progress.StillSince = e.At
		}
		if age := now.Sub(e.At); progress.Earlier.IsZero() && minSpan <= age && age <= maxSpan {
			progress.Earlier, progress.EarlierOffset = e.At, offset
		}
		if !isStill && now.Sub(e.At) >= minSpan {
			break
		}
	}
	return progress
}
