package watcher

import "context"

// Verify waits until the watcher's copy of some groups is at least as new as their coordinators' state at the time of the
// call, and until the events of all differences are stored.
func (w *Watcher) Verify(ctx context.Context, ids ...string) error {
	for _, id := range ids {
		if err := w.Sync(ctx, id); err != nil {
			return err
		}
	}
	return nil
}
