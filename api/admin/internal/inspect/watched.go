package inspect

import (
	"context"
	"time"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// IsWatching reports whether a node follows the broker's groups. n may be nil.
func IsWatching(n *coordinator.Node) bool {
	return n != nil && n.Watcher() != nil && n.CheckOwners() == nil
}

// SyncPatience is the longest time that a request for lag waits for kcoord to read the latest changes of the broker's groups.
const SyncPatience = 300 * time.Millisecond

// SyncWatcher waits until the history has the broker's latest changes of a group. It does nothing for kcoord's groups. n may be nil.
func SyncWatcher(ctx context.Context, n *coordinator.Node, id string, patience time.Duration) error {
	if !IsWatching(n) || n.HasGroup(id) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return n.Watcher().Sync(ctx, id)
}

// VerifyWatcher waits until the watcher, which keeps copies of the broker's groups, has read the latest changes. Unlike
// SyncWatcher, it also checks the copies of the given groups against their coordinators at the brokers. Call it before planning a
// change of these groups' offsets. The node must be watching the broker's groups.
func VerifyWatcher(ctx context.Context, n *coordinator.Node, patience time.Duration, ids ...string) error {
	ctx, cancel := context.WithTimeout(ctx, patience+time.Second) // the extra second lets the watcher ask a coordinator again if its answer differs from the watcher's copy
	defer cancel()
	return n.Watcher().Verify(ctx, ids...)
}

// WatchWarnings returns the reasons why the history may lack changes of the broker's groups. It first calls sync with a short
// timeout. The function sync must wait until the watcher, which follows these groups, has read their latest changes.
func WatchWarnings(ctx context.Context, n *coordinator.Node, sync func(context.Context) error) (warnings []string) {
	if !IsWatching(n) {
		return nil
	}
	patience, s := ListPatience, n.Watcher().Status()
	if s.Problem != nil && !s.CurrentAt.IsZero() { // the brokers are probably down
		patience /= 10
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := sync(ctx); err != nil {
		warnings = append(warnings, "the history may lack changes at the broker: "+err.Error())
	}
	return append(warnings, SampledWarning(n)...)
}

// GroupWarnings returns the reasons why the history may lack changes of a group that kcoord does not coordinate.
func GroupWarnings(ctx context.Context, n *coordinator.Node, id string) []string {
	if n.Watcher() != nil {
		return WatchWarnings(ctx, n, func(ctx context.Context) error { return n.Watcher().Sync(ctx, id) })
	}
	ctx, cancel := context.WithTimeout(ctx, ListPatience)
	defer cancel()
	if a, _ := n.Owner(ctx, ownership.Question{Name: entity.Name{Kind: entity.Group, ID: id}, NoWait: true}); a.Owner == ownership.Broker {
		return []string{"the broker owns the group, and kcoord records nothing there, because watch.enable is false"}
	}
	return nil
}

// SampledWarning returns a warning if the watcher polls the broker's groups instead of reading their log. The history then lacks
// the changes between two polls.
func SampledWarning(n *coordinator.Node) []string {
	if reason := n.Watcher().Status().Sampled; reason != nil {
		return []string{"the history of the broker's groups is sampled, so it lacks changes between two polls: " + reason.Error()}
	}
	return nil
}
