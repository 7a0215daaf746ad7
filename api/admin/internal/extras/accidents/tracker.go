// Package accidents turns the mistakes in the history into findings, a counter and log lines. Package restore decides what a
// mistake is, both for kcoord's groups and for the broker's.
//
// The history is the only durable state. After a restart or an election, the findings are derived from it again, but they are not
// counted again.
//
// A crash just after an accident can lose its count and its log line, but not its finding.
package accidents

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/api/internal/stacks"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	// interval is the pause between two of Run's searches for accidents. The pause differs while at least maxReads groups are
	// queued and no read has failed: Run then pauses for as long as the last search took.
	interval = 2 * time.Second
	// maxReads is the number of groups whose history one round reads.
	maxReads = 200
	// maxRefreshes limits how many groups Report reads again although they have no new events. The result for such a group can
	// still change, because its consumers may have caught up.
	maxRefreshes = 50
	// readers is the number of concurrent reads of the history. Each read waits for the sync of its shard.
	readers = 8
	// roundTimeout limits each of Run's periodic searches for accidents.
	roundTimeout = 10 * time.Second
)

var errUnlisted = errors.New("kcoord has not read the recent resets yet")

// Tracker follows the accidents of all groups. It is safe for concurrent use.
type Tracker struct {
	// Set Log, Node and Rules before the first use. Node returns the latest coordinator node, or nil. Only Run requires Node.
	Log   zerolog.Logger
	Node  func() *coordinator.Node
	Rules func() lag.Rules

	Counter *prometheus.CounterVec

	brokers   Brokers
	roundLock chan struct{} // a channel, so that a wait for it can end with a context

	mu     sync.Mutex
	term   *term
	starts map[entity.TopicPartition]seenStart // log starts seen earlier, which prove that records were deleted before a commit passed them
}

// term is the tracker's state for one coordinator.Node. A quorum's leader opens a new Node in each of its terms.
type term struct {
	node *coordinator.Node

	// Tracker.roundLock guards these fields.
	groups  map[string]*group
	queue   []*group          // the groups whose history must be read
	commits []history.Written // the commits that compareCommits has not yet compared with the log start offsets

	// Tracker.mu guards these fields. Writers also hold roundLock.
	results  map[string]*lag.Accident // by group id; a stored Accident is never modified
	isListed bool                     // listStored has enqueued the groups whose events an earlier process or leader wrote
}

// group is a group whose history may have a recent accident.
type group struct {
	id       string
	isQueued bool
	readAt   time.Time
	// newSince is the time of the group's first new event, or zero. An event is new if this node has written it after readAt.
	newSince time.Time
	// announced is the time of the group's latest mistake that was counted in Tracker.Counter. rewindLogged is the time of the
	// latest log line about a rewind of the group.
	announced, rewindLogged time.Time
}

// New returns a tracker that logs nothing.
func New(brokers Brokers) *Tracker {
	t := &Tracker{Log: zerolog.Nop(), brokers: brokers, roundLock: make(chan struct{}, 1), starts: map[entity.TopicPartition]seenStart{}}
	t.Rules = func() lag.Rules { return lag.Rules{} }
	t.Counter = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "kcoord_group_accidents_total", Help: "Accidents of groups, by the kind of their finding.",
	}, []string{"kind"})
	for _, kind := range diagnosis.AccidentKinds {
		t.Counter.WithLabelValues(string(kind)) // export the value 0, so that an alert can see the increase at the first accident
	}
	return t
}

// Run looks for accidents until the context ends.
func (t *Tracker) Run(ctx context.Context) {
	for pause := interval; wait.Sleep(ctx, pause) == nil; {
		pause = interval
		n := t.Node()
		if n == nil {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, roundTimeout)
		began := time.Now()
		_ = t.round(ctx, n, func(m *term) error { // after an error, the next round tries again
			if t.readQueued(ctx, m, nil) && len(m.queue) >= maxReads {
				pause = time.Since(began) // pause as long as the round took, so that clients are still served after an accident that affects many groups
			} else {
				t.prune(m)
			}
			return nil
		})
		cancel()
	}
}

// CheckCommits checks now, instead of in the next round, whether the latest commits have skipped deleted records.
func (t *Tracker) CheckCommits(ctx context.Context, n *coordinator.Node) {
	_ = t.round(ctx, n, func(*term) error { return nil }) // after an error, a later round checks the commits
}

// Report returns the groups that have a recent accident or may have one. The argument logs holds current offset ranges, and need
// not cover all topics.
func (t *Tracker) Report(ctx context.Context, n *coordinator.Node, logs lag.Ranges) (map[string]*lag.Accident, error) {
	err := t.round(ctx, n, func(m *term) error {
		err := t.listStored(ctx, m)
		if len(m.queue) < maxReads {
			t.enqueueStale(m)
		}
		t.readQueued(ctx, m, logs)
		t.prune(m)
		return err
	})
	t.mu.Lock()
	defer t.mu.Unlock()
	m := t.term
	if m == nil || m.node != n {
		return nil, errUnlisted
	}
	if !m.isListed {
		err = cmp.Or(err, errUnlisted)
	}
	return maps.Clone(m.results), err
}

// round enqueues the groups with new events, compares recent commits with their logs, and then calls the function do. Only one
// round runs at a time. round does nothing if the context ends while it waits for another round, or if a later term has begun.
func (t *Tracker) round(ctx context.Context, n *coordinator.Node, do func(*term) error) error {
	select {
	case t.roundLock <- struct{}{}:
		defer func() { <-t.roundLock }()
	case <-ctx.Done():
		return nil
	}
	if t.Node != nil && n != t.Node() {
		return nil
	}
	if t.term == nil || t.term.node != n {
		t.beginTerm(n)
	}
	m := t.term
	err := panics.Try(func() error {
		t.takeNews(m)
		t.compareCommits(ctx, m)
		t.takeNews(m) // again, because compareCommits may have added log start offsets to the history
		return do(m)
	})
	if errors.Is(err, panics.ErrRecovered) { // the round may have lost track of new events, so read the history again
		t.beginTerm(n)
	}
	return err
}

// REQUIRES: roundLock held.
func (t *Tracker) beginTerm(n *coordinator.Node) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.term = &term{node: n, groups: map[string]*group{}, results: map[string]*lag.Accident{}}
}

// takeNews enqueues the groups for which the node has written events since the previous call, and collects their commits.
func (t *Tracker) takeNews(m *term) {
	news := m.node.TakeHistoryNews()
	m.commits = append(m.commits, news.Commits...)
	for id, at := range news.Changed {
		if g := t.enqueue(m, id); g.newSince.IsZero() || at.Before(g.newSince) {
			g.newSince = at
		}
	}
}

// listStored enqueues the groups whose history may have a recent accident from before this node started or became the leader. An
// earlier process or leader has written those events.
func (t *Tracker) listStored(ctx context.Context, m *term) error {
	if m.isListed {
		return nil
	}
	ids, err := m.node.UnusualGroups(context.WithoutCancel(ctx)) // not canceled, because every later report needs this list too
	for _, id := range ids {
		if m.groups[id] == nil {
			t.enqueue(m, id)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	m.isListed = err == nil
	return err
}

// unread is the placeholder result for a group whose history has not been read yet. Such a group may have had an accident.
var unread = &lag.Accident{IsUnread: true}

func (t *Tracker) enqueue(m *term, id string) *group {
	g := m.groups[id]
	if g == nil {
		g = &group{id: id}
		m.groups[id] = g
		t.setResult(m, id, unread)
	}
	if !g.isQueued {
		g.isQueued, m.queue = true, append(m.queue, g)
	}
	return g
}

// enqueueStale enqueues some of the groups that have accidents. It picks those whose history was read least recently.
func (t *Tracker) enqueueStale(m *term) {
	var stale []*group
	rules := t.Rules()
	for id, a := range m.results {
		if rules.Of(id).IsIgnored {
			continue
		}
		if g := m.groups[id]; !a.Reset.At.IsZero() && (!a.Reset.IsGone || time.Since(g.readAt) >= time.Minute) {
			stale = append(stale, g)
		}
	}
	slices.SortFunc(stale, func(a, b *group) int { return a.readAt.Compare(b.readAt) })
	for _, g := range stale[:min(len(stale), maxRefreshes)] {
		t.enqueue(m, g.id)
	}
}

// readQueued reads the history of the first groups in the queue. A group returns to the end of the queue if the read fails, or if
// one of its events cannot be judged yet.
func (t *Tracker) readQueued(ctx context.Context, m *term, known lag.Ranges) (hasReadAll bool) {
	batch := m.queue[:min(len(m.queue), maxReads)]
	m.queue = m.queue[len(batch):]
	logs := newLogCache(t.brokers, known)
	var reading errgroup.Group
	reading.SetLimit(readers)
	for _, g := range batch {
		reading.Go(func() error {
			stacks.Grow()
			err := panics.Try(func() error { return t.read(ctx, m, g, logs) })
			if errors.Is(err, panics.ErrRecovered) {
				t.setResult(m, g.id, unread)
			}
			return err
		})
	}
	err := reading.Wait()
	for _, g := range batch {
		if g.isQueued {
			m.queue = append(m.queue, g)
		}
	}
	return err == nil
}

func (t *Tracker) read(ctx context.Context, m *term, g *group, logs inspect.LogRanges) error {
	rules := t.Rules()
	p, err := readPast(ctx, m.node, g.id, rules, logs)
	if err != nil {
		return err
	}
	if !rules.Of(g.id).IsIgnored { // an ignored group still gets a result, because the rules can change
		t.announce(g, p)
	}
	t.setResult(m, g.id, p.accident(g.id))
	if !slices.ContainsFunc(p.events, restore.IsUndecided) {
		g.isQueued, g.readAt, g.newSince = false, time.Now(), time.Time{}
	}
	return nil
}

func (t *Tracker) setResult(m *term, id string, a *lag.Accident) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m.results[id] = a
}

// prune forgets the groups in which nothing notable has happened recently: no accident, no commit by a tool and no deletion. It
// keeps the groups that are queued.
func (t *Tracker) prune(m *term) {
	since := time.Now().Add(-diagnosis.ResetWindow)
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, a := range m.results {
		isRecent := a.Reset.At.After(since) || a.ToolCommit.After(since) || a.Cleared.After(since)
		if !isRecent && !m.groups[id].announced.After(since) && !m.groups[id].isQueued {
			delete(m.results, id)
			delete(m.groups, id)
		}
	}
}
