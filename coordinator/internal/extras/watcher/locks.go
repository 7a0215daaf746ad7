package watcher

import (
	"fmt"

	"github.com/kcoord/kcoord/internal/panics"
)

// locked calls change under the lock. If change panics, the session ends before a reader can see the half-changed state.
func (w *Watcher) locked(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	isComplete := false
	defer func() {
		if !isComplete {
			w.endSession(panics.ErrRecovered)
		}
	}()
	change()
	isComplete = true
}

func (w *Watcher) readLocked(read func()) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	read()
}

// guard calls f. If f panics, guard ends the session and returns normally. The panic must not reach a caller in the coordinator,
// because it would end the process.
func (w *Watcher) guard(f func()) {
	if err := panics.Catch(f); err != nil {
		w.locked(func() { w.endSession(err) })
	}
}

// endSession hides the session from readers, and tells its goroutine to load the state again.
//
// REQUIRES: mu held.
func (w *Watcher) endSession(cause error) {
	if w.session != nil {
		w.session.ended <- cause
	}
	w.session, w.problem = nil, fmt.Errorf("kcoord does not watch the broker's groups at the moment: %w", cause)
}
