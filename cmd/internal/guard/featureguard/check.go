package featureguard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/internal/features"
	"github.com/kcoord/kcoord/internal/table"
	mv "github.com/kcoord/kcoord/metadataversion"
)

// check returns kcoord's own version after a request, or the reasons against the request.
func (g *Guard) check(ctx context.Context, r features.Request) (to mv.Target, refusal string, err error) {
	now := g.own.Finalized().Target()
	part, avoided := ownPart(now, r)
	if to, err = g.supportedTarget(ctx, part); err != nil {
		return to, "", err
	}
	if r.IsUnsafe || !slices.ContainsFunc(r.Updates, func(u features.Update) bool { return u.IsDowngrade }) {
		return to, "", nil
	}
	var atBrokers string
	var crossed mv.Crossed
	var reading sync.WaitGroup
	reading.Go(func() { crossed, atBrokers = g.checkBrokers(ctx, r) })
	own, err := g.checkOwn(ctx, to)
	reading.Wait()
	if err != nil || crossed == nil && own+atBrokers == "" {
		return to, "", err
	}
	if avoided != nil { // the refusal offers --unsafe, so it must name all that this would lose
		if own, err = g.checkOwn(ctx, ownTarget(now, r)); err != nil {
			return to, "", err
		}
	}
	reasons := strings.TrimSpace(own + " " + atBrokers)
	if crossed != nil {
		reasons = fmt.Sprintf("It crosses %s. %s", crossed, cmp.Or(reasons, "Nothing would be lost, in kcoord or at the brokers."))
	}
	return to, "kcoord refuses this downgrade, and nothing was changed. " + reasons + " To downgrade anyway, add --unsafe.", nil
}

// checkOwn returns why kcoord's records forbid a change, as a sentence, or "".
func (g *Guard) checkOwn(ctx context.Context, to mv.Target) (string, error) {
	switch obstacles, err := g.ownObstacles(ctx, to); {
	case errors.Is(err, context.DeadlineExceeded):
		return "kcoord could not read its own records in time: raise request.timeout.ms in --command-config.", nil
	case err != nil, len(obstacles) == 0:
		return "", err
	default:
		return "In kcoord: " + strings.Join(obstacles, "; ") + ".", nil
	}
}

func (g *Guard) ownObstacles(ctx context.Context, to mv.Target) (obstacles []string, err error) {
	now := g.own.Finalized().Target()
	if to == now {
		return nil, nil
	}
	_, err = g.own.Change(ctx, upgrade.Change{To: to, DryRun: true})
	switch {
	case isOnlyIncompatible(err): // the versions of the cluster decide: see ownPart
		err = nil
	case errors.Is(err, mv.ErrLossy), errors.Is(err, upgrade.ErrUnsupported), errors.Is(err, upgrade.ErrRewriting):
		obstacles, err = append(obstacles, explain(err)), nil
	}
	if err != nil || now.Levels[mv.TransactionVersion] == 0 || to.Levels[mv.TransactionVersion] > 0 || to.Version < mv.V4_0_IV0 {
		return obstacles, err
	}
	// Kafka 4 keeps the records of transaction version 2, so the plan had no loss. But at level 0 kcoord cannot store
	// the fields that their running producers need.
	known, err := g.own.IDsOfVersion2(ctx)
	if err != nil {
		return nil, err
	}
	unknown, err := g.own.IDsOfUnknownVersion(ctx)
	return slices.Concat(obstacles, producerObstacle(known, "have used"), producerObstacle(unknown, "may use")), err
}

// producerObstacle returns nil if there are no ids.
func producerObstacle(ids []string, verb string) []string {
	if len(ids) == 0 {
		return nil
	}
	slices.Sort(ids)
	return []string{fmt.Sprintf("the producers of %s %s transaction version 2 (%s): go to transaction.version=1 first, restart them, and commit one transaction with each id; "+
		"an unused id expires after transactional.id.expiration.ms",
		table.Count(int64(len(ids)), "transactional id"), verb, table.List(ids, len(ids), maxNames, printName))}
}

// isOnlyIncompatible reports whether a change of kcoord's records was refused although it would lose nothing.
func isOnlyIncompatible(err error) bool {
	refused, is := errors.AsType[*upgrade.LossyError](err)
	return is && !refused.Plan.Lossy()
}

// checkBrokers returns the incompatible versions that the cluster would cross. It also returns why the brokers' records
// forbid the change, as a sentence, or "".
func (g *Guard) checkBrokers(ctx context.Context, r features.Request) (crossed mv.Crossed, reason string) {
	var from, to mv.Target
	var obstacles []string
	versions, err := g.brokers.Versions(ctx)
	if err == nil {
		from, to, err = clusterTargets(versions, r)
	}
	if err == nil && from != to {
		crossed = mv.IncompatibleBetween(from.Version, to.Version)
		obstacles, err = g.brokers.Obstacles(ctx, from, to)
	}
	if err != nil {
		return crossed, fmt.Sprintf("kcoord cannot check the brokers' records with its account: %s. Check them with kcoord downgrade --source BROKER --to %s -o wide. "+
			"Look at the names that it lists, because its verdict is about the whole release.", explainUnread(ctx, err), releaseFor(r))
	}
	if len(obstacles) == 0 {
		return crossed, ""
	}
	return crossed, fmt.Sprintf("At the brokers: %s. To list all names, run kcoord downgrade --source BROKER --to %s -o wide.", strings.Join(obstacles, "; "), releaseFor(r))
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

// explain returns an error on one line. For a lossy downgrade, it names the groups and transactional ids.
func explain(err error) string {
	lossy, is := errors.AsType[*upgrade.LossyError](err)
	if !is {
		return strings.Join(strings.Fields(err.Error()), " ")
	}
	var reasons []string
	groups := lossy.Plan.NameConsumerGroups(20)
	if groups != "" {
		reasons = append(reasons, groups)
	}
	for _, l := range lossy.Plan.Losses {
		if groups != "" && strings.HasPrefix(l.TypeName(), "ConsumerGroup") {
			continue
		}
		l.Examples = nil
		reasons = append(reasons, (&mv.Reason{Loss: l, To: lossy.Plan.To}).Error()+nameEntities(l))
	}
	return strings.Join(reasons, "; ")
}

// printName escapes and shortens a name that a client has chosen.
func printName(name string) string { return table.Fit(table.Plain(name), 249) }

func nameEntities(l mv.Loss) string {
	var names []string
	for _, e := range l.Top {
		names = append(names, printName(e.Entity))
	}
	switch {
	case names == nil:
		return ""
	case l.Entities > len(names):
		names = append(names, "and more")
	}
	return " (" + strings.Join(names, ", ") + ")"
}
