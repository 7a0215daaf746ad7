package mirror

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/kcoord/kcoord/internal/shell"
)

// warnAgain is how long no round must have failed until a failure is logged again.
const warnAgain = 5 * time.Minute

// run runs the rounds that the caller has begun in the queue, and ends them. The rounds share their questions to the
// brokers.
func (m *Mirror) run(ctx context.Context, groups []string, p purpose) []*round {
	all := make([]*round, len(groups))
	for i, id := range groups {
		all[i] = &round{m: m, id: id, purpose: p}
	}
	each(all, (*round).read)
	var asking, describing []*round
	for _, r := range all {
		if r.needsBroker {
			asking = append(asking, r)
		}
	}
	m.fetch(ctx, asking)
	for _, r := range asking {
		if r.err == nil && (p != update || r.note.taken != 0) { // in an update, the commit reveals members
			describing = append(describing, r)
		}
	}
	m.findMembers(ctx, describing)
	each(all, func(r *round) {
		r.finish(ctx)
		m.report(ctx, r, m.queue.end(r, m.config.Load().Interval))
	})
	return all
}

// each runs a function for all rounds at once, so that they share the syncs of the log.
func each(rounds []*round, f func(*round)) {
	var running sync.WaitGroup
	for _, r := range rounds {
		running.Go(func() { f(r) })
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
		if previous == nil {
			return // a single failure is normal, for example while the broker creates __consumer_offsets
		}
		if now := time.Now().UnixMilli(); now-m.failedAt.Swap(now) > warnAgain.Milliseconds() {
			m.log.Warn().Str("group", r.id).Err(r.err).Msg("cannot mirror offsets to the broker, and will retry; " +
				"kcoord's account needs Read and Delete on groups, and Read on topics")
		}
	}
}

// bypass is the error of a bypassed group.
type bypass struct {
	kind, group string
	found       string // the first foreign offset
}

func (b *bypass) Unwrap() error { return ErrBypassed }

func (b *bypass) Error() string {
	if b.kind == BypassMembers {
		return "the group has members at the broker, which bypass kcoord: connect them to kcoord, or stop them"
	}
	return b.found + ": a client has bypassed kcoord, or kcoord was restored from a backup; to overwrite the broker's offsets, run " +
		shell.Command("kcoord groups resume-mirror %s", b.group)
}
