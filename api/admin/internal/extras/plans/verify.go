package plans

import (
	"context"
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
)

// verify is like inspect.VerifyWatcher, but concurrent calls share their requests.
func (pl *Planner) verify(ctx context.Context, id string, patience time.Duration) error {
	n := pl.Inspector.Node()
	if !inspect.IsWatching(n) || n.HasGroup(id) {
		return nil
	}
	shared, ok := pl.verifying.Do(id, func(ids []string) verified {
		ids = slices.Compact(slices.Sorted(slices.Values(ids)))
		return verified{ids, inspect.VerifyWatcher(ctx, n, inspect.ListPatience, ids...)}
	})
	// Concurrent callers share one request. If it fails, this caller sends its own request in two cases. One is that the request
	// included other groups, which may have caused the failure. The other is that this caller is willing to wait longer than the
	// shared request did.
	isFinal := len(shared.ids) == 1 && patience <= inspect.ListPatience
	if ok && (shared.err == nil || isFinal) {
		return shared.err
	}
	return inspect.VerifyWatcher(ctx, n, patience, id)
}

// verified is the result of one call of inspect.VerifyWatcher that several callers share. ids lists the groups of all these
// callers.
type verified struct {
	ids []string
	err error
}
