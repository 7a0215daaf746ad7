package admin

import (
	"context"
	"time"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/ownership"
)

// planPatience is how long a plan waits for the first read of the broker's log. It is shorter than the time limit of kcoord's commands.
const planPatience = 20 * time.Second

// syncWatcher waits until the history has the broker's latest changes of a group. It does nothing for kcoord's groups. n may be nil.
func syncWatcher(ctx context.Context, n *coordinator.Node, id string, patience time.Duration) error {
	if !isWatching(n) || n.HasGroup(id) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return n.Watcher().Sync(ctx, id)
}

// watchWarnings waits briefly for the broker's latest changes, and says why the history may lack some. The function sync is a
// method of the watcher.
func watchWarnings(ctx context.Context, n *coordinator.Node, sync func(context.Context) error) (warnings []string) {
	if !isWatching(n) {
		return nil
	}
	patience, s := listPatience, n.Watcher().Status()
	if s.Problem != nil && !s.CurrentAt.IsZero() { // the brokers are probably down
		patience /= 10
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := sync(ctx); err != nil {
		warnings = append(warnings, validText("the history may lack changes at the broker: "+err.Error()))
	}
	return append(warnings, sampledWarning(n)...)
}

// groupWarnings is watchWarnings for a group that kcoord does not have.
func groupWarnings(ctx context.Context, n *coordinator.Node, id string) []string {
	if n.Watcher() != nil {
		return watchWarnings(ctx, n, func(ctx context.Context) error { return n.Watcher().Sync(ctx, id) })
	}
	ctx, cancel := context.WithTimeout(ctx, listPatience)
	defer cancel()
	if a, _ := n.Owner(ctx, ownership.Question{Name: entity.Name{Kind: entity.Group, ID: id}, NoWait: true}); a.Owner == ownership.Broker {
		return []string{"the broker owns the group, and kcoord records nothing there, because watch.enable is false"}
	}
	return nil
}

func sampledWarning(n *coordinator.Node) []string {
	if reason := n.Watcher().Status().Sampled; reason != nil {
		return []string{validText("the history of the broker's groups is sampled, so it lacks changes between two polls: " + reason.Error())}
	}
	return nil
}
