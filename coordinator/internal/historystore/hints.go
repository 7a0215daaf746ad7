package historystore

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/history"
	"github.com/kcoord/kcoord/internal/lag/diagnosis"
)

// hints remembers the groups with recent resets and rebalances, so that a diagnosis need not read the history of all groups.
type hints struct {
	mu      sync.Mutex
	groups  map[string]*hint
	pruneAt int // the number of groups from which add prunes them

	loading sync.Mutex
	loaded  int // the number of shards whose stored events were added
}

// hint has times in milliseconds since 1970.
type hint struct {
	reset      int64
	rebalances [diagnosis.MinRebalances]int64 // the latest ones, oldest first
}

func (h *hint) isUnusual(now int64, rebalance int) bool {
	return now-h.reset < diagnosis.ResetWindow.Milliseconds() || now-h.rebalances[rebalance] < diagnosis.RebalanceWindow.Milliseconds()
}

func (h *hints) add(id string, kind history.Hint, at time.Time) {
	if kind == history.NoHint || time.Since(at) >= diagnosis.ResetWindow {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.groups) >= h.pruneAt {
		h.prune()
	}
	g := h.groups[id]
	if g == nil {
		g = &hint{}
		h.groups[strings.Clone(id)] = g // the id may be part of a large request
	}
	if ms := at.UnixMilli(); kind == history.MayBeReset {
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
	maps.DeleteFunc(h.groups, func(_ string, g *hint) bool { return !g.isUnusual(now, len(g.rebalances)-1) })
	h.pruneAt = 2*len(h.groups) + 1000
}

// Unusual returns the groups that may have had a recent reset, or many recent rebalances. The first call reads the stored
// events. After an error, the result may lack groups, and the next call continues.
func (k *Keeper) Unusual(ctx context.Context) (ids []string, err error) {
	err = k.loadHints(ctx)
	h, now := &k.hints, time.Now().UnixMilli()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.prune()
	for id, g := range h.groups {
		if g.isUnusual(now, 0) {
			ids = append(ids, id)
		}
	}
	return ids, err
}

// loadHints adds the events of earlier starts and leaders. Later ones count twice, which only causes a needless read.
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
		// A walk moves events from the first stream to the others, so this order misses none.
		if err := k.stores[h.loaded].loadPrefixes([][]byte{history.Events.Prefix(), minorEvents.Prefix(), majorEvents.Prefix()}, add); err != nil {
			return err
		}
	}
	return nil
}
