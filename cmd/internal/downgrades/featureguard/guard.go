// Package featureguard checks a change of the cluster's feature levels, and then changes the version of kcoord's own records to
// match. Package features describes the steps. A Monitor reports the downgrades that have bypassed this check.
package featureguard

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/model/features"
	"github.com/kcoord/kcoord/internal/wait"
	mv "github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
)

// Versions combines methods of *upgrade.Versions with queries about the coordinator's transactional ids.
type Versions interface {
	Finalized() upgrade.Finalized
	Change(ctx context.Context, c upgrade.Change) (*upgrade.Result, error)
	RewriteStatus() upgrade.RewriteStatus
	Pending() *features.Request
	SetPending(r *features.Request) error
	// IDsOfVersion2 returns the transactional ids whose producer is known to use transaction version 2.
	IDsOfVersion2(ctx context.Context) ([]string, error)
	// IDsOfUnknownVersion returns the transactional ids whose producer may use transaction version 2.
	IDsOfUnknownVersion(ctx context.Context) ([]string, error)
}

// Brokers reads the cluster with kcoord's account.
type Brokers interface {
	// Versions asks a broker for its features.
	Versions(ctx context.Context) (*kmsg.ApiVersionsResponse, error)
	// Obstacles lists the brokers' records that a change would lose, and the clients that it would stop.
	Obstacles(ctx context.Context, from, to mv.Target) ([]features.Obstacle, error)
}

const (
	// pollInterval is how often the Guard checks a pending request, or a rewrite of kcoord's records that delays a request. It is
	// also how often the Monitor looks at the cluster's feature levels.
	pollInterval = 250 * time.Millisecond
	// maxPending is how long the guard waits for the cluster to show the requested levels. After that, it drops the pending
	// request. By default, a broker stops waiting for the controller after a minute.
	maxPending = 90 * time.Second
)

// Guard checks the changes of features for one coordinator. At most one UpdateFeatures request is pending at a time, and other
// requests wait for it.
type Guard struct {
	own     Versions
	brokers Brokers
	log     zerolog.Logger
	busy    chan struct{}                    // a lock whose waiters can give up
	refused atomic.Pointer[features.Refusal] // the result of the latest check, if it has found obstacles
}

// New returns a Guard. The caller must call Run, which finishes pending requests whose clients have disconnected.
func New(own Versions, brokers Brokers, log zerolog.Logger) *Guard {
	return &Guard{own: own, brokers: brokers, log: log, busy: make(chan struct{}, 1)}
}

// Do carries out one features.Step of a request to change features, such as Begin or Cancel. See features.Guard.
func (g *Guard) Do(ctx context.Context, c features.Call) (refusal string, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	switch r := c.Request; c.Step {
	case features.Check, features.Begin:
		refusal, err := g.begin(ctx, r, c.Step == features.Check)
		if err != nil && !isEndOfTerm(err) { // refuse the request: a retry would fail too, and would hide the cause
			return "Nothing was changed, because kcoord cannot check the request: " + explain(err) + ".", nil
		}
		return refusal, err
	case features.Follow:
		g.logAccepted(r)
		if err := g.lock(ctx); err != nil {
			return "", err
		}
		defer g.unlock()
		return g.follow(ctx, r)
	case features.Cancel:
		if err := g.lock(ctx); err != nil {
			return "", err
		}
		defer g.unlock()
		return "", g.drop(r)
	}
	return "", fmt.Errorf("featureguard: unknown step %d", c.Step)
}

// isEndOfTerm reports whether an error means that this node is no longer the coordinator. A retry of the request may then
// succeed.
func isEndOfTerm(err error) bool {
	return errors.Is(err, storage.ErrDeposed) || errors.Is(err, storage.ErrClosed) || errors.Is(err, coordinator.ErrNotCoordinator) || errors.Is(err, context.Canceled)
}

func (g *Guard) lock(ctx context.Context) error {
	select {
	case g.busy <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (g *Guard) unlock() { <-g.busy }

// begin waits for earlier changes of features, and then checks a request. If the request would also change the version of
// kcoord's own records, begin stores it as pending.
func (g *Guard) begin(ctx context.Context, r features.Request, isDryRun bool) (refusal string, err error) {
	if earlier := g.lockAfterEarlier(ctx, r); earlier != "" {
		return "Nothing was changed, because " + earlier, nil
	}
	defer g.unlock()
	to, refusal, err := g.check(ctx, r)
	if refusal != "" || err != nil || isDryRun || to == g.own.Finalized().Target() {
		return refusal, err
	}
	return "", g.own.SetPending(&r)
}

// lockAfterEarlier waits until earlier changes of features have ended, takes the lock, and returns "". If ctx ends first, it does
// not take the lock, and returns a description of the change that is still running.
func (g *Guard) lockAfterEarlier(ctx context.Context, r features.Request) (earlier string) {
	earlier = "kcoord is busy with another change of features. Try again."
	for g.lock(ctx) == nil {
		if earlier = g.earlierChange(r); earlier == "" {
			break
		}
		g.unlock()
		if wait.Sleep(ctx, pollInterval) != nil {
			break
		}
	}
	return earlier
}

// earlierChange returns a message for the operator if r must wait for an earlier change of features. Otherwise it returns "".
func (g *Guard) earlierChange(r features.Request) string {
	if p := g.own.Pending(); p != nil && !slices.Equal(p.Updates, r.Updates) {
		return fmt.Sprintf("kcoord does not know yet whether the cluster has accepted %s. Try again in %.0f seconds.", describe(*p), maxPending.Seconds())
	}
	if now := g.own.Finalized().Target(); g.own.RewriteStatus().Running && ownTarget(now, r) != now {
		return "kcoord is still rewriting its records for an earlier downgrade. See kcoord downgrade status."
	}
	return ""
}

// follow changes kcoord's records to match a request that the cluster has accepted. If follow returns an error, the request stays
// pending.
//
// REQUIRES: the lock held.
func (g *Guard) follow(ctx context.Context, r features.Request) (refusal string, err error) {
	err = g.changeOwn(ctx, r)
	if err == nil {
		return "", g.drop(r)
	}
	if ctx.Err() != nil || errors.Is(err, upgrade.ErrRewriting) {
		return "", err
	}
	// If this node is no longer the leader, drop fails. The request then stays pending, and the next leader tries again.
	if err := g.drop(r); err != nil {
		return "", err
	}
	refusal = fmt.Sprintf("The cluster has accepted %s, but kcoord's own records have not followed: %s. Correct this, and repeat the command.", describe(r), explain(err))
	g.log.Warn().Str("audit", "versions").Msg(refusal)
	return refusal, nil
}

// changeOwn applies a request to kcoord's records.
func (g *Guard) changeOwn(ctx context.Context, r features.Request) error {
	now := g.own.Finalized().Target()
	part, avoided := ownPart(now, r)
	if avoided != nil {
		g.log.Info().Str("audit", "versions").
			Msgf("kcoord's own records stay at %s, because they would cross %s. This is harmless: kcoord works with an older cluster", now.Version, avoided)
	}
	to, err := g.supportedTarget(ctx, part)
	if err != nil || to == now {
		return err
	}
	_, err = g.own.Change(ctx, upgrade.Change{To: to, Force: r.IsUnsafe, By: cause(r)})
	return err
}

// drop discards a request if it is still pending.
func (g *Guard) drop(r features.Request) error {
	if p := g.own.Pending(); p == nil || !slices.Equal(p.Updates, r.Updates) {
		return nil
	}
	return g.own.SetPending(nil)
}

// Run applies the pending request to kcoord's records once the cluster shows the requested levels. It drops the request if the
// cluster never shows them. It returns when ctx ends.
func (g *Guard) Run(ctx context.Context) {
	var watched *features.Request
	var unseen time.Duration // how long the cluster has answered without showing the requested levels
	for wait.Sleep(ctx, pollInterval) == nil {
		r := g.own.Pending()
		if r != watched {
			watched, unseen = r, 0
		}
		if r == nil {
			continue
		}
		versions, err := g.brokers.Versions(ctx)
		if err != nil {
			continue
		}
		if unseen += pollInterval; r.IsShownBy(versions) || unseen >= maxPending {
			g.resolve(ctx, r, r.IsShownBy(versions))
		}
	}
}

// resolve applies a pending request to kcoord's records, or drops it. After an error the request stays pending, and Run tries
// again.
func (g *Guard) resolve(ctx context.Context, r *features.Request, isAccepted bool) {
	if g.lock(ctx) != nil {
		return
	}
	defer g.unlock()
	switch {
	case g.own.Pending() != r:
	case isAccepted:
		_, _ = g.follow(ctx, *r)
	case g.drop(*r) == nil:
		g.log.Info().Str("features", describe(*r)).Msg("a change of features has not reached the cluster: kcoord's records stay as they are")
	}
}
