package historystore

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// maxChangeLogBytes limits the memory of a changeLog.
const maxChangeLogBytes = 2 << 20

// changeLog lists the group id of each recent event, so that ChangedGroups need not read the history. It numbers the events from
// 1 on, and stays empty until the first query.
type changeLog struct {
	mu    sync.Mutex
	first int64 // the number of ids[0]; 0 until the first query
	ids   []string
	bytes int
}

func (l *changeLog) add(name entity.Name) {
	const overhead = 16
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.first == 0 || name.Kind != entity.Group {
		return
	}
	l.ids = append(l.ids, strings.Clone(name.ID)) // the id may be part of a large request
	l.bytes += overhead + len(name.ID)
	for l.bytes > maxChangeLogBytes {
		l.bytes -= overhead + len(l.ids[0])
		l.ids, l.first = l.ids[1:], l.first+1
	}
}

// since returns the group id of each event from the given event number on. It also returns the number of the next event. isKnown
// is false if the log does not reach back to the given number.
func (l *changeLog) since(number int64) (ids []string, next int64, isKnown bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.first = max(l.first, 1)
	next = l.first + int64(len(l.ids))
	if number < l.first {
		return nil, next, false
	}
	return l.ids[number-l.first:], next, true
}

// ChangedGroups visits the groups that may have events other than samples in the time range of a query. It may visit a group more
// than once. Pass 0 as the cursor, or the cursor that an earlier call has returned. With an earlier cursor, ChangedGroups usually
// visits only the groups with newer events, and reads nothing from disk.
func (k *Keeper) ChangedGroups(ctx context.Context, q history.Query, cursor int64, visit func(id string)) (next int64, _ error) {
	stores := k.stores[:len(k.groups)]
	if err := awaitDurable(ctx, stores...); err != nil {
		return cursor, err
	}
	ids, next, isKnown := k.changes.since(cursor)
	if isKnown {
		for _, id := range ids {
			visit(id)
		}
		return next, nil
	}
	for _, s := range stores {
		err := s.loadEvents(func(r record) {
			if c, _ := r.header(); r.Kind == entity.Group && q.Overlaps(time.UnixMilli(c.first), endOf(&r)) {
				visit(r.ID)
			}
		})
		if err != nil {
			return cursor, err
		}
	}
	return next, nil
}
