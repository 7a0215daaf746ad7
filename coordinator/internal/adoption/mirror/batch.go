package mirror

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/text/shell"
)

const (
	// maxRunning limits how many groups of a batch are mirrored at once. This work competes with clients' requests for the CPU
	// and the log.
	maxRunning = 64

	slowBatch = 2 * time.Second
	warnAfter = 5 * time.Second
	warnAgain = 5 * time.Minute // a lasting failure is logged only if no other one was seen within this time
)

// run makes one attempt, called a round, to mirror each of the groups. The caller must have begun these rounds in the queue. run
// ends them.
func (m *Mirror) run(ctx context.Context, groups []string, p purpose, from sources) []*round {
	all := make([]*round, len(groups))
	for i, id := range groups {
		all[i] = &round{m: m, id: id, purpose: p, hasReset: p == command || m.queue.hasReset(id)}
	}
	if p == verify || p == expire {
		for _, r := range all {
			r.read() // one at a time, because loading a group from the disk takes a whole core
		}
	} else {
		each(all, (*round).read)
	}
	awaitMarkers(ctx, all, p, from.committing)
	byNode, rest := locate(ctx, from.brokers, all)
	var running sync.WaitGroup
	for node, rounds := range byNode {
		running.Go(func() { m.runAt(ctx, from.brokers, node, rounds, p) })
	}
	m.finish(ctx, rest)
	running.Wait()
	return all
}

// locate splits rounds by the broker that coordinates their group. A round is one attempt to copy one group's offsets. The map
// `byNode` has the rounds under that broker's node id. The slice `rest` has the rounds that need no broker, and those whose
// FindCoordinator request has failed.
func locate(ctx context.Context, brokers Brokers, all []*round) (byNode map[int32][]*round, rest []*round) {
	var asking []*round
	var ids []string
	for _, r := range all {
		if r.needsBroker {
			asking, ids = append(asking, r), append(ids, r.id)
		} else {
			rest = append(rest, r)
		}
	}
	if len(ids) == 0 {
		return nil, rest
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	found, err := brokers.Locate(ctx, entity.Group, ids)
	byNode = map[int32][]*round{}
	for i, r := range asking {
		r.err = err
		if err == nil {
			r.err = kerr.ErrorForCode(found[i].ErrorCode)
		}
		if r.err = failureOf("FindCoordinator", r.err); r.err == nil {
			byNode[found[i].NodeID] = append(byNode[found[i].NodeID], r)
		} else {
			rest = append(rest, r)
		}
	}
	return byNode, rest
}

// runAt mirrors the groups that one broker coordinates. If that broker is slow, runAt skips the first attempt to copy a change,
// and the comparisons of a sweep. It leaves those groups to the retries, so that they do not delay the groups of other brokers.
func (m *Mirror) runAt(ctx context.Context, brokers Brokers, node int32, rounds []*round, p purpose) {
	if isSlow, _ := m.slow.Load(node); isSlow == true && (p.isChange() || p == verify) {
		m.finish(ctx, rounds)
		return
	}
	b := &broker{sender: brokers, node: node, inFlight: make(chan struct{}, requestsInFlight(len(rounds), p))}
	b.fetch(ctx, rounds)
	var fetched []*round
	for _, r := range rounds {
		r.broker = b
		if r.err == nil {
			fetched = append(fetched, r)
		}
	}
	if len(fetched) > 0 {
		b.describe(ctx, fetched)
		b.retention = m.retentionAt(ctx, b)
		m.findLostWrites(ctx, fetched)
	}
	m.finish(ctx, rounds)
	m.slow.Store(node, b.isSlow())
}

func (m *Mirror) finish(ctx context.Context, rounds []*round) {
	each(rounds, func(r *round) {
		if len(rounds) > maxRunning && r.purpose < command && r.broker != nil && r.broker.isSlow() {
			r.broker = nil // retry the group later; otherwise the timeouts at this slow broker would add up
		}
		r.finish(ctx)
		m.report(ctx, r, m.queue.end(r, m.config.Load().Interval))
	})
}

// each calls f for every round, and waits until all calls have returned. The calls run concurrently, so that their writes to the
// log can share one sync.
func each(rounds []*round, f func(*round)) {
	if len(rounds) == 1 { // run it here, which is cheaper than growing the stack of a new goroutine
		defer panics.Exit()
		f(rounds[0])
		return
	}
	var running sync.WaitGroup
	var started atomic.Int64
	for range min(len(rounds), maxRunning) {
		running.Go(func() {
			for i := int(started.Add(1)); i <= len(rounds); i = int(started.Add(1)) {
				f(rounds[i-1])
			}
		})
	}
	running.Wait()
}

// report counts and logs the result of a round. The argument previous is the error of the group's round before it.
func (m *Mirror) report(ctx context.Context, r *round, previous error) {
	if r.hasWritten {
		m.writes.Add(1)
	}
	if ctx.Err() != nil || !m.isOn() {
		return
	}
	was, wasBypassed := errors.AsType[*bypass](previous)
	switch b, isBypassed := errors.AsType[*bypass](r.err); {
	case isBypassed && (!wasBypassed || was.kind == BypassMembers && b.kind == BypassOffsets):
		m.log.Warn().Str("group", r.id).Str("bypass", b.kind).Err(b).Msg("stopped the mirror of a group")
	case wasBypassed && r.isDone:
		m.log.Info().Str("group", r.id).Msg("the bypass of a group has ended")
	case r.hasFailed():
		m.errors.Add(1)
		if previous == nil || m.queue.failingFor(r.id) < warnAfter {
			return // short failures are normal, for example while the broker creates __consumer_offsets
		}
		if now := time.Now().UnixMilli(); now-m.failedAt.Swap(now) > warnAgain.Milliseconds() {
			advice := "it tries again"
			if isDenied(r.err) {
				advice = "give its account Read and Delete on groups and Read on topics, or set offsets.mirror.enable=false"
			}
			m.log.Warn().Str("group", r.id).Err(r.err).Msg("kcoord cannot mirror offsets to the broker: " + advice)
		}
	}
}

// bypass is the error for a group that another client uses directly at the broker, bypassing kcoord.
type bypass struct {
	kind, group string
	found       string // describes the first offset at the broker that the mirror did not expect
	// mayBeOwnLoss means that the unexpected offset at the broker need not come from another client: kcoord may have copied it
	// there earlier, and then lost its own record of it. That is possible only if the mirror has written no offsets of the group
	// since the mirror started.
	mayBeOwnLoss bool
	hasLower     bool // the broker's offset is below kcoord's in at least one partition, so importing it would rewind the group
}

func (b *bypass) Unwrap() error { return ErrBypassed }

func (b *bypass) Error() string {
	if b.kind == BypassMembers {
		return "the group has members at the broker, which bypass kcoord: connect them to kcoord, or stop them"
	}
	keepOwn := shell.Command("kcoord groups resume-mirror %s", shell.Pattern(b.group))
	keepBrokers := shell.Command("kcoord offsets import --from BROKER --group %s --overwrite", b.group)
	usual := b.found + ": a client has bypassed kcoord, or the broker has lost data; to overwrite the broker's offsets, run " + keepOwn
	if !b.mayBeOwnLoss {
		return usual
	}
	if b.hasLower {
		return usual + "; only if kcoord has lost a reset of the offsets in a crash or through a snapshot, stop the consumers and run " + keepBrokers
	}
	return b.found + ": if kcoord has lost its latest writes in a crash or through a snapshot, the broker's offsets are newer, so stop the consumers and run " +
		keepBrokers + "; if a client has bypassed kcoord or the broker has lost data, overwrite them with " + keepOwn
}
