package featureguard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kcoord/kcoord/cmd/internal/downgrades/rollback"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/internal/model/features"
	"github.com/kcoord/kcoord/internal/text/table"
	mv "github.com/kcoord/kcoord/metadataversion"
)

// check examines a request to change features. It returns the version that kcoord itself would have afterwards. If the request
// must be refused, the result refusal gives the reasons.
func (g *Guard) check(ctx context.Context, r features.Request) (to mv.Target, refusal string, err error) {
	now := g.own.Finalized().Target()
	part, avoided := ownPart(now, r)
	if to, err = g.supportedTarget(ctx, part); err != nil {
		return to, "", err
	}
	g.refused.Store(nil)
	if r.IsUnsafe || !slices.ContainsFunc(r.Updates, func(u features.Update) bool { return u.IsDowngrade }) {
		return to, "", nil
	}
	var atBrokers []features.Obstacle
	var unchecked string
	var crossed mv.Crossed
	var reading sync.WaitGroup
	reading.Go(func() { crossed, atBrokers, unchecked = g.checkBrokers(ctx, r) })
	own, err := g.ownObstacles(ctx, to)
	reading.Wait()
	if err == nil && crossed == nil && len(own)+len(atBrokers) == 0 && unchecked == "" {
		return to, "", nil
	}
	if err == nil && avoided != nil { // --unsafe would also cross the versions that ownPart has avoided; the refusal suggests that flag, so list those losses too
		own, err = g.ownObstacles(ctx, ownTarget(now, r))
	}
	if errors.Is(err, context.DeadlineExceeded) {
		own, unchecked = nil, "kcoord could not read its own records in time: raise request.timeout.ms in --command-config. "+unchecked
	} else if err != nil {
		return to, "", err
	}
	reasons := strings.TrimSpace(summarize("In kcoord", own) + summarize("At the brokers", atBrokers) + unchecked)
	if crossed != nil {
		reasons = fmt.Sprintf("It crosses %s. %s", crossed, cmp.Or(reasons, "Nothing would be lost, in kcoord or at the brokers."))
	}
	if all := slices.Concat(own, atBrokers); slices.ContainsFunc(all, func(o features.Obstacle) bool { return len(o.Names) > 0 }) {
		g.refused.Store(&features.Refusal{At: time.Now(), Request: describe(r), Obstacles: all})
		if slices.ContainsFunc(all, func(o features.Obstacle) bool { return strings.Contains(o.Remedy, rollback.RetireIDs) }) {
			reasons += " For unused ids, run kcoord txns retire PATTERN."
		}
		reasons += " For a table with the names and the remedies, run kcoord downgrade status."
	}
	return to, "kcoord refuses this downgrade, and nothing was changed. " + reasons + " To downgrade anyway, add --unsafe.", nil
}

// summarize describes the obstacles in one sentence with a trailing space, or returns "" if there are none. For each obstacle,
// the sentence lists the first few groups or transactional ids.
func summarize(where string, obstacles []features.Obstacle) string {
	if len(obstacles) == 0 {
		return ""
	}
	return where + ": " + shortForm(obstacles) + ". "
}

func shortForm(obstacles []features.Obstacle) string {
	const namesWidth = 40
	var clauses []string
	for _, o := range obstacles {
		clause := o.Reason
		if len(o.Names) > 0 {
			clause += " (" + table.Fit(table.List(o.Names, len(o.Names), namesWidth, printName), namesWidth) + ")"
		}
		clauses = append(clauses, clause)
	}
	return strings.Join(clauses, "; ")
}

// ownObstacles returns why kcoord's records forbid a change.
func (g *Guard) ownObstacles(ctx context.Context, to mv.Target) (obstacles []features.Obstacle, err error) {
	now := g.own.Finalized().Target()
	if to == now {
		return nil, nil
	}
	_, err = g.own.Change(ctx, upgrade.Change{To: to, DryRun: true})
	switch {
	case isOnlyIncompatible(err): // no data would be lost, and only the cluster's versions decide whether a downgrade is compatible (see ownPart)
		err = nil
	case errors.Is(err, mv.ErrLossy), errors.Is(err, upgrade.ErrUnsupported), errors.Is(err, upgrade.ErrRewriting):
		obstacles, err = obstaclesOf(err), nil
	}
	if err != nil || now.Levels[mv.TransactionVersion] == 0 || to.Levels[mv.TransactionVersion] > 0 || to.Version < mv.V4_0_IV0 {
		return obstacles, err
	}
	// The request lowers transaction.version to 0 in Kafka 4. That release keeps the records of transaction version 2, so the dry
	// run above showed no loss. But at level 0, kcoord cannot store the fields that running producers of version 2 need. So these
	// producers are obstacles.
	known, err := g.own.IDsOfVersion2(ctx)
	if err != nil {
		return nil, err
	}
	unknown, err := g.own.IDsOfUnknownVersion(ctx)
	return slices.Concat(obstacles, producerObstacle(known, "have used"), producerObstacle(unknown, "may use")), err
}

const producersRemedy = "Go to transaction.version=1 first, restart their producers, and commit one transaction with each id. " + rollback.RetireIDs + "."

// producerObstacle returns an obstacle for transactional ids whose producers have used, or may use, transaction version 2. It
// returns nil if there are no ids.
func producerObstacle(ids []string, verb string) []features.Obstacle {
	if len(ids) == 0 {
		return nil
	}
	slices.Sort(ids)
	reason := fmt.Sprintf("the producers of %s %s transaction version 2", table.Count(int64(len(ids)), "transactional id"), verb)
	return []features.Obstacle{{Reason: reason, Names: ids, Remedy: producersRemedy}}
}

// isOnlyIncompatible reports whether a downgrade of kcoord's records would lose nothing, and was refused only because it is not
// backward compatible.
func isOnlyIncompatible(err error) bool {
	refused, is := errors.AsType[*upgrade.LossyError](err)
	return is && !refused.Plan.Lossy()
}

// checkBrokers returns the versions of metadata.version that the request would cross and that are not backward compatible. It
// also returns the obstacles in the brokers' records. If checkBrokers cannot read these records, the result unchecked is a
// message that tells the operator why.
func (g *Guard) checkBrokers(ctx context.Context, r features.Request) (crossed mv.Crossed, obstacles []features.Obstacle, unchecked string) {
	var from, to mv.Target
	versions, err := g.brokers.Versions(ctx)
	if err == nil {
		from, to, err = clusterTargets(versions, r)
	}
	if err == nil && from != to {
		crossed = mv.IncompatibleBetween(from.Version, to.Version)
		obstacles, err = g.brokers.Obstacles(ctx, from, to)
	}
	if err != nil {
		return crossed, nil, fmt.Sprintf("kcoord cannot check the brokers' records with its account: %s. Check them with kcoord downgrade --source BROKER --to %s -o wide. "+
			"Look at the names that it lists, because its verdict is about the whole release.", explainUnread(ctx, err), releaseFor(r))
	}
	return crossed, obstacles, ""
}

// explainUnread says why the brokers' records could not be read.
func explainUnread(ctx context.Context, err error) string {
	switch {
	case errors.Is(err, topiclog.ErrThrottled):
		return "the quota consumer_byte_rate slows its reads, so raise that quota, or request.timeout.ms in --command-config"
	case ctx.Err() != nil:
		return "it takes longer than the client waits, so raise request.timeout.ms in --command-config"
	}
	return explain(err)
}

// explain returns an error on one line. For a lossy downgrade, it names the first groups and transactional ids.
func explain(err error) string { return shortForm(obstaclesOf(err)) }

// obstaclesOf returns one obstacle for each loss of a downgrade, or one for any other error.
func obstaclesOf(err error) (all []features.Obstacle) {
	lossy, is := errors.AsType[*upgrade.LossyError](err)
	if !is {
		return []features.Obstacle{{Reason: strings.Join(strings.Fields(err.Error()), " ")}}
	}
	plan := lossy.Plan
	if n := plan.DeletedConsumerGroups; n > 0 {
		all = append(all, features.Obstacle{
			Reason: table.Count(n, "consumer group") + " would be deleted, but all committed offsets stay", Names: plan.ConsumerGroups, HasMore: n > int64(len(plan.ConsumerGroups)),
			Remedy: "Restart their consumers with group.protocol=classic, and start one classic consumer in each empty group.",
		})
	}
	for _, l := range plan.Losses {
		if plan.DeletedConsumerGroups > 0 && strings.HasPrefix(l.TypeName(), "ConsumerGroup") {
			continue
		}
		l.Examples = nil
		o := features.Obstacle{Reason: (&mv.Reason{Loss: l, To: plan.To}).Error(), HasMore: l.Entities > len(l.Top)}
		for _, e := range l.Top {
			o.Names = append(o.Names, e.Entity)
		}
		if l.Log == mv.TransactionsLog && l.What == mv.ClientTransactionVersion {
			o.Remedy = producersRemedy
		}
		all = append(all, o)
	}
	return all
}

// printName escapes and shortens a name that a client has chosen.
func printName(name string) string { return table.Fit(table.Plain(name), 249) }
