// Package feed lists the events of all groups.
//
// An event can only be judged with the whole history of its group, and that takes too long for many groups in one call. So a
// cache, called a window, keeps the judged events of a query. Each call reads groups for a short time, and says how many remain.
// Later calls read only the groups that have changed. Nothing runs between calls.
//
// Similar events are merged in two steps. First, the similar events of one group form a run. Then the runs of one or many groups
// form a series. Each series becomes one Entry.
package feed

import (
	"context"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/model/history"
)

const (
	// The Feed caches the results of up to maxWindows queries. It drops a result that no call has used for maxIdle.
	maxWindows = 6
	maxIdle    = 2 * time.Minute
)

// Query selects events.
type Query struct {
	Since, Until time.Time      // zero: no limit
	Pattern      *regexp.Regexp // nil: all groups
	Limit        int
	// Follows means that the caller polls for new events by repeating the query with a later Since. Such a caller accepts a
	// result that is up to maxRest old.
	Follows bool
}

// continues reports whether the cached events of an earlier query can be reused to answer q.
func (q Query) continues(earlier Query) bool {
	if q.pattern() != earlier.pattern() || !q.Until.Equal(earlier.Until) || q.Limit != earlier.Limit || q.Follows != earlier.Follows {
		return false
	}
	const overtaking = 10 * time.Second // how much earlier q.Since may be than earlier.Since, because concurrent calls arrive in any order
	advance := q.Since.Sub(earlier.Since)
	isNextUpdate := q.Follows && -overtaking < advance && advance < maxIdle
	return advance == 0 || isNextUpdate
}

func (q Query) pattern() string {
	if q.Pattern == nil {
		return ""
	}
	return q.Pattern.String()
}

// List is the answer to a Query. It must not be changed.
type List struct {
	Entries  []Entry // oldest first
	Total    int     // the number of entries before Query.Limit is applied
	Pending  int     // the number of groups that later calls still have to read
	Warnings []string
}

// Entry is one event, or a series of similar ones.
type Entry struct {
	Latest history.Event // the latest event; it belongs to Groups[0]
	Groups []string
	Count  int64
	First  int64 // the time of the first event, in milliseconds since 1970

	canUndo      bool
	isOneCommand bool // one of kcoord's own commands has caused all its events
}

// Feed is safe for concurrent use.
type Feed struct {
	Brokers inspect.LogRanges

	mu   sync.Mutex
	kept []*keptWindow // the least recently used one first
}

// keptWindow holds the cached events of a query between two calls.
type keptWindow struct {
	*window
	latest Query // the query of the latest call
	expiry *time.Timer
}

// List returns the events of a node's groups. Its errors have a gRPC status.
func (f *Feed) List(ctx context.Context, n *coordinator.Node, q Query) (*List, error) {
	w := f.windowFor(n, q)
	list, err := w.list(ctx, q)
	if err == nil && list.Pending == 0 && !q.Follows {
		f.forget(w)
	}
	return list, err
}

func (f *Feed) windowFor(n *coordinator.Node, q Query) *window {
	f.mu.Lock()
	defer f.mu.Unlock()
	w := newWindow(n, f.Brokers)
	if i := slices.IndexFunc(f.kept, func(k *keptWindow) bool { return k.node == n && q.continues(k.latest) }); i >= 0 {
		w = f.kept[i].window
		f.remove(i)
	} else if len(f.kept) == maxWindows {
		f.remove(0)
	}
	f.kept = append(f.kept, &keptWindow{w, q, time.AfterFunc(maxIdle, func() { f.forget(w) })})
	return w
}

func (f *Feed) forget(w *window) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if i := slices.IndexFunc(f.kept, func(k *keptWindow) bool { return k.window == w }); i >= 0 {
		f.remove(i)
	}
}

// REQUIRES: mu held.
func (f *Feed) remove(i int) {
	f.kept[i].expiry.Stop()
	f.kept = slices.Delete(f.kept, i, i+1)
}
