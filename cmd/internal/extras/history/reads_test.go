package history

import (
	"maps"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/storage"
)

func TestUndoReadsEachHistoryOnce(t *testing.T) {
	var mu sync.Mutex
	reads := map[string]int{}
	w := newWorld(false)
	w.afterRead = func(id string) {
		mu.Lock()
		defer mu.Unlock()
		reads[id]++
	}
	w.run(t, 0, func() {
		w.consume(60, "a", "b")
		w.reset(60, 35, "a", "b")
		clear(reads)
		w.expectMany(&adminpb.PlanRestoresRequest{Each: undo()}, "a=60 b=60")
		if want := map[string]int{"a": 1, "b": 1}; !maps.Equal(reads, want) {
			w.t.Errorf("the reads are %v, want %v", reads, want)
		}
	})
}

// Another command changes the group a after the undo has chosen its changes, and before it makes the plans.
func TestUndoNoticesAChangeAfterItsFirstRead(t *testing.T) {
	var isArmed atomic.Bool
	w := newWorld(false)
	w.afterRead = func(id string) {
		if id == "a" && isArmed.Swap(false) {
			change := &adminpb.OffsetChange{Topic: "t", Current: new(int64(35)), New: new(int64(20))}
			must(w.api.ApplyOffsets(w.t.Context(), &adminpb.OffsetsPlan{Group: "a", Changes: []*adminpb.OffsetChange{change}}))
		}
	}
	w.run(t, 0, func() {
		w.consume(60, "a", "b")
		w.reset(60, 35, "a", "b")
		isArmed.Store(true)
		w.expectMany(&adminpb.PlanRestoresRequest{Each: undo()}, "b=60 -a")
	})
}

// observedBackend reports each read of the events of the groups a and b.
type observedBackend struct {
	storage.Backend
	afterRead func(id string)
}

type observedLog struct {
	storage.Log
	afterRead func(id string)
}

func (b observedBackend) Open(id storage.ShardID, durable func(storage.Offset, error)) (storage.Log, error) {
	log, err := b.Backend.Open(id, durable)
	return observedLog{log, b.afterRead}, err
}

func (l observedLog) LoadOrphans(prefixes [][]byte, visit func(storage.Offset, storage.Record) error) error {
	err := l.Log.LoadOrphans(prefixes, visit)
	for _, prefix := range prefixes {
		for _, id := range []string{"a", "b"} {
			if string(prefix) == string(history.Events.PrefixOf(entity.Name{Kind: entity.Group, ID: id})) {
				l.afterRead(id)
			}
		}
	}
	return err
}
