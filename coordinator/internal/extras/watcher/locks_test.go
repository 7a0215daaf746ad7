package watcher

import (
	"errors"
	"testing"

	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/panics/panicstest"
)

// TestPanicUnderLock has a group in a partition that does not exist. The coordinator calls some methods without a guard.
func TestPanicUnderLock(t *testing.T) {
	for name, use := range map[string]func(*Watcher){
		"change": func(w *Watcher) { panics.Catch(func() { w.locked(func() { panic("bug") }) }) },
		"read":   func(w *Watcher) { w.IsCurrent("g") },
		"announce": func(w *Watcher) {
			w.authors.open = map[uint64]*note{} // byGroup stays nil
			w.Announce("g", &history.Passage{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			panicstest.Expect(t, 1, 0)
			w, g := &Watcher{o: Options{Shards: 1}}, &group{membership: membership{kind: classicKind}}
			s := &session{Watcher: w, groups: []map[string]*group{{"g": g}}, ended: make(chan error, 1)}
			w.session = s
			use(w)
			if !w.mu.TryLock() || !w.authors.mu.TryLock() {
				t.Fatal("a lock is still held")
			}
			if w.session != nil || !errors.Is(w.problem, panics.ErrRecovered) || len(s.ended) == 0 {
				t.Errorf("the session goes on: %v", w.problem)
			}
		})
	}
}

func TestPanicFailsOneDescription(t *testing.T) {
	panicstest.Expect(t, 1, 0)
	var d description
	d.ask(t.Context(), lister{})
	if !errors.Is(d.err, panics.ErrRecovered) {
		t.Errorf("got %v", d.err)
	}
}
