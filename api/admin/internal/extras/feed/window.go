package feed

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/text/table"
)

const (
	// Each call reads the histories of queued groups in batches, until readTime has passed. Several readers run at once, because
	// each read waits for a disk sync of the group's shard.
	readTime  = 2 * time.Second
	batchSize = 64
	readers   = 8
	// The cached classification of an event can become outdated through ordinary commits or retention. Neither adds an event to
	// the history, so the cache cannot notice them. A call with Query.Follows therefore reads some groups again, unless many are
	// queued already. It picks up to maxRechecks groups that have a commit event or a warning, and up to maxRechecks others that
	// were last read more than recheckAge ago.
	maxRechecks = 32
	recheckAge  = time.Minute
	// A caller that sets Query.Follows gets a cached list. The list is reused for restFactor times as long as it took to compute,
	// but at most for maxRest.
	restFactor = 30
	maxRest    = 10 * time.Second
	// maxRebalances limits the rebalances and refused commits that are read for one group.
	maxRebalances = 10_000
	// maxBytes limits the memory for the events of a window.
	maxBytes = 64 << 20
)

// window caches the judged events of all groups that match a query. Successive calls fill it, and then keep it current.
type window struct {
	node    *coordinator.Node
	brokers inspect.LogRanges

	lock      chan struct{} // guards the fields below; a channel, so that a wait for it can end with a context
	cursor    int64         // the cursor for the next call of Node.ChangedGroups
	groups    map[string]*group
	queue     []*group // the groups whose history must be read
	bytes     int      // the memory that the cached events of all groups use
	result    *List
	restUntil time.Time // until then, calls get the cached result and read nothing
}

// group is a group that may have events in the window.
type group struct {
	id        string
	isQueued  bool
	changedAt int64 // an upper bound for the times of the group's events, in milliseconds since 1970
	reading
}

// reading is the result of one read of a group's history.
type reading struct {
	at        time.Time
	runs      []*run
	hasCommit bool   // one of the events is a commit; a later read may classify it differently
	warning   string // why the field runs may lack events
}

func (r *reading) bytes() (n int) {
	const overhead = 80
	for _, run := range r.runs {
		n += overhead + cap(run.latest)
	}
	return n
}

func newWindow(n *coordinator.Node, brokers inspect.LogRanges) *window {
	return &window{node: n, brokers: brokers, lock: make(chan struct{}, 1), groups: map[string]*group{}}
}

func (w *window) list(ctx context.Context, q Query) (*List, error) {
	select {
	case w.lock <- struct{}{}:
		defer func() { <-w.lock }()
	case <-ctx.Done():
		return nil, inspect.HistoryStatus(ctx, ctx.Err())
	}
	began := time.Now()
	if began.Before(w.restUntil) {
		return w.result, nil
	}
	if err := w.enqueueChanged(ctx, q); err != nil {
		return nil, inspect.HistoryStatus(ctx, err)
	}
	if q.Follows && len(w.queue) < batchSize {
		w.enqueueRechecks()
	}
	if err := w.readQueued(ctx, q); err != nil {
		return nil, inspect.HistoryStatus(ctx, err)
	}
	w.result = w.collect(q.Limit)
	if q.Follows && w.result.Pending == 0 {
		w.restUntil = began.Add(min(restFactor*time.Since(began), maxRest))
	}
	return w.result, nil
}

func (w *window) enqueue(g *group) {
	if !g.isQueued {
		g.isQueued, w.queue = true, append(w.queue, g)
	}
}

// enqueueChanged enqueues the groups that have new events, or events that are now outside the query's time range.
func (w *window) enqueueChanged(ctx context.Context, q Query) (err error) {
	since := q.Since.UnixMilli()
	for id, g := range w.groups {
		if slices.ContainsFunc(g.runs, func(r *run) bool { return r.first < since }) {
			w.enqueue(g)
		} else if len(g.runs) == 0 && g.warning == "" && !g.isQueued && g.changedAt < since {
			delete(w.groups, id)
		}
	}
	now := time.Now().UnixMilli()
	var changed []string // the callback only collects ids, because a panic in it would end the process
	cursor, err := w.node.ChangedGroups(ctx, history.Query{Since: q.Since, Until: q.Until}, w.cursor, func(id string) { changed = append(changed, id) })
	for _, id := range changed {
		g := w.groups[id]
		if g == nil {
			if q.Pattern != nil && !q.Pattern.MatchString(id) {
				continue
			}
			g = &group{id: id}
			w.groups[id] = g
		}
		g.changedAt = now
		w.enqueue(g)
	}
	w.cursor = cursor
	return err
}

// enqueueRechecks enqueues a few groups to be read again. The map's random order ensures that each group is picked eventually.
func (w *window) enqueueRechecks() {
	doubtful, old, limit := 0, 0, time.Now().Add(-recheckAge)
	for _, g := range w.groups {
		switch {
		case (g.hasCommit || g.warning != "") && doubtful < maxRechecks:
			doubtful++
			w.enqueue(g)
		case g.at.Before(limit) && old < maxRechecks:
			old++
			w.enqueue(g)
		}
	}
}

func (w *window) readQueued(ctx context.Context, q Query) error {
	logs := &inspect.RangeCache{Ask: w.brokers.SharedRanges}
	for began := time.Now(); len(w.queue) > 0 && time.Since(began) < readTime; {
		batch := w.queue[:min(len(w.queue), batchSize)]
		results := make([]reading, len(batch))
		var running errgroup.Group
		running.SetLimit(readers)
		for i, g := range batch {
			running.Go(func() error { return panics.Catch(func() { results[i] = w.read(ctx, g.id, q, logs) }) })
		}
		if err := running.Wait(); err != nil {
			return err
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		for i, g := range batch {
			w.bytes -= g.bytes()
			g.reading, g.isQueued = results[i], false
			if w.bytes+g.bytes() > maxBytes {
				g.runs, g.warning = nil, "there are too many events, so choose a shorter time or fewer groups"
			}
			w.bytes += g.bytes()
		}
		w.queue = w.queue[len(batch):]
	}
	return nil
}

// read reads the events of one group. It turns a failure into a warning, so that one unreadable group does not hide the others.
func (w *window) read(ctx context.Context, id string, q Query, logs inspect.LogRanges) reading {
	asked := history.Query{Since: q.Since, Until: q.Until, Last: maxRebalances}
	asked.Kinds = history.KindsOf(history.OffsetChanges, history.Moves, history.LostTimes, history.MemberEvents)
	events, warnings, err := inspect.Of(w.node).Events(ctx, logs, id, asked)
	slices.SortStableFunc(events, func(a, b history.Event) int { return a.At.Compare(b.At) })
	r := reading{at: time.Now(), runs: runsOf(id, events)}
	r.hasCommit = slices.ContainsFunc(events, func(e history.Event) bool { return e.IsCommit })
	switch {
	case err != nil:
		r.warning = status.Convert(err).Message()
	case len(warnings) > 0:
		r.warning = warnings[0]
	case len(events) >= maxRebalances:
		r.warning = "kcoord counts only the latest events of a group that has very many"
	}
	return r
}

func (w *window) collect(limit int) *List {
	var runs []*run
	var example *group
	var incomplete int64
	for _, g := range w.groups {
		runs = append(runs, g.runs...)
		if g.warning == "" {
			continue
		}
		incomplete++
		if example == nil || g.id < example.id {
			example = g
		}
	}
	list := &List{Pending: len(w.queue)}
	list.Entries, list.Total = fold(runs, limit)
	if example != nil {
		list.Warnings = []string{fmt.Sprintf("the list may lack events of %s, such as %.100q: %s", table.Count(incomplete, "group"), example.id, example.warning)}
	}
	return list
}
