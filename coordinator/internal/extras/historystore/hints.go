package historystore

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// hints remembers the groups with recent resets and rebalances, so that a diagnosis need not read the history of all groups.
type hints struct {
	mu       sync.Mutex
	groups   map[string]*hint
	pruneAt  int // add calls prune when groups reaches this size
	prunedAt time.Time
	expiries int // the number of groups with isExpiry

	news        history.News // collected since the latest call of TakeNews
	commitBytes int          // the size of news.Commits

	loading sync.Mutex
	loaded  int // the number of shards whose stored events were added
}

// hint has the times of a group's recent events, in milliseconds since 1970.
type hint struct {
	reset      int64                          // the time of the latest offset change that may be a mistake, or of an expiry
	isExpiry   bool                           // the hint was created because the group's offsets expired
	rebalances [diagnosis.MinRebalances]int64 // the latest ones, oldest first
}

func (h *hint) hasReset(now int64) bool { return now-h.reset < diagnosis.ResetWindow.Milliseconds() }

// hasRebalances reports whether the group has had at least count recent rebalances.
func (h *hint) hasRebalances(now int64, count int) bool {
	return now-h.rebalances[len(h.rebalances)-count] < diagnosis.RebalanceWindow.Milliseconds()
}

const (
	// maxExpiries limits how many groups get a hint just because their offsets have expired. A million groups can expire at once.
	maxExpiries = 10_000
	// maxCommitBytes limits the total size of the commit events that are queued for TakeNews. Further commits are not queued, so
	// their offsets are not compared with the logs of their topics.
	maxCommitBytes = 4 << 20
)

// addNew adds an event that this node has just written.
func (h *hints) addNew(w history.Written) {
	if w.Kind != entity.Group {
		return
	}
	h.add(w.ID, w.Hint, w.At)
	if w.Hint == history.IsRebalance {
		return
	}
	w.ID = strings.Clone(w.ID)
	h.mu.Lock()
	defer h.mu.Unlock()
	if g := h.groups[w.ID]; g != nil && g.hasReset(time.Now().UnixMilli()) { // the group has had a recent reset, and any later event can change whether that reset looks like a mistake
		if h.news.Changed == nil {
			h.news.Changed = map[string]time.Time{}
		}
		if first, has := h.news.Changed[w.ID]; !has || w.At.Before(first) {
			h.news.Changed[w.ID] = w.At
		}
	}
	if w.Commit != "" && time.Since(w.At) < history.RecentCommit && h.commitBytes < maxCommitBytes {
		h.news.Commits = append(h.news.Commits, w)
		h.commitBytes += len(w.Commit) + len(w.ID)
	}
}

// TakeNews returns the changed groups and the commits that were collected since its previous call.
func (k *Keeper) TakeNews() history.News {
	h := &k.hints
	h.mu.Lock()
	defer h.mu.Unlock()
	news := h.news
	h.news, h.commitBytes = history.News{}, 0
	return news
}

func (h *hints) add(id string, kind history.Hint, at time.Time) {
	if kind == history.NoHint || time.Since(at) >= diagnosis.ResetWindow {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.groups) >= h.pruneAt || time.Since(h.prunedAt) > time.Hour {
		h.prune()
	}
	g := h.groups[id]
	if g == nil && kind == history.IsExpiry && h.expiries >= maxExpiries {
		return
	}
	if g == nil {
		g = &hint{isExpiry: kind == history.IsExpiry}
		if g.isExpiry {
			h.expiries++
		}
		h.groups[strings.Clone(id)] = g // the id may be part of a large request
	}
	if ms := at.UnixMilli(); kind != history.IsRebalance {
		g.reset = max(g.reset, ms)
	} else if ms > g.rebalances[0] {
		g.rebalances[0] = ms
		slices.Sort(g.rebalances[:])
	}
}

// prune deletes the groups without recent events.
//
// REQUIRES: mu held.
func (h *hints) prune() {
	if h.groups == nil {
		h.groups = map[string]*hint{}
	}
	now := time.Now().UnixMilli()
	h.expiries = 0
	for id, g := range h.groups {
		if !g.hasReset(now) && !g.hasRebalances(now, 1) {
			delete(h.groups, id)
		} else if g.isExpiry {
			h.expiries++
		}
	}
	h.prunedAt = time.Now()
	maps.DeleteFunc(h.news.Changed, func(id string, _ time.Time) bool { return h.groups[id] == nil })
	h.pruneAt = 2*len(h.groups) + 1000
}

// Unusual returns the groups with many recent rebalances. If withResets is true, it also returns the groups whose offsets may
// have been changed by mistake recently. The first call reads the stored events. If that fails, the result may lack groups, and
// the next call continues to read.
func (k *Keeper) Unusual(ctx context.Context, withResets bool) (ids []string, err error) {
	err = k.loadHints(ctx)
	h, now := &k.hints, time.Now().UnixMilli()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.prune()
	for id, g := range h.groups {
		if g.hasRebalances(now, diagnosis.MinRebalances) || (withResets && g.hasReset(now)) {
			ids = append(ids, id)
		}
	}
	return ids, err
}

// loadHints builds the hints from the stored events, which include those of earlier runs and earlier leaders. An event that this
// node has written since its start is counted twice. At worst, that causes a needless read of the group's history.
func (k *Keeper) loadHints(ctx context.Context) error {
	h, since := &k.hints, time.Now().Add(-diagnosis.ResetWindow)
	h.loading.Lock()
	defer h.loading.Unlock()
	var stored []event
	add := func(r record) {
		if r.Kind != entity.Group || endOf(&r).Before(since) {
			return
		}
		stored = r.appendEvents(stored[:0])
		for _, s := range stored {
			if s.at < since.UnixMilli() {
				continue
			}
			if e, ok := history.DecodeEvent(s.value); ok {
				for range min(max(e.Count, 1), diagnosis.MinRebalances) {
					h.add(r.ID, history.HintOf(&e), e.At)
				}
			}
		}
	}
	for ; h.loaded < len(k.groups); h.loaded++ {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := k.stores[h.loaded].loadEvents(add); err != nil {
			return err
		}
	}
	return nil
}
