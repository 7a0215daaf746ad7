package lags

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/api/admin/internal/topicinfo"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/panics"
)

// suspects are the groups and topics of a snapshot that may have a finding. Investigate gathers more facts only for them.
type suspects struct {
	lateTopics map[string]bool // the topics in which a group is late; their retention time matters
	// late lists the late groups whose history must be read. A group is late if a record has waited too long for it.
	late   []string
	silent []silentGroup

	hasMembersAtBroker bool              // a group of the broker has members, so it may be rebalancing
	hasIdleAtBroker    bool              // one of the broker's groups is late and has no members, so its offsets may expire
	mirrorProblems     map[string]string // by group, why its offsets cannot be copied to the broker; see lastingProblem
}

func (s nodeSource) findSuspects(snapshot *lag.Snapshot) *suspects {
	found := &suspects{lateTopics: map[string]bool{}, mirrorProblems: map[string]string{}}
	retention := s.node.OffsetsRetention()
	for g := range snapshot.Groups() {
		if g.Rule.IsIgnored {
			continue
		}
		if g.IsAtBroker {
			found.hasMembersAtBroker = found.hasMembersAtBroker || g.Members > 0
			isIdle := g.Members == 0 && g.IsLate()
			found.hasIdleAtBroker = found.hasIdleAtBroker || isIdle
		} else if problem := lastingProblem(s.node.MirrorStatus(g.ID)); problem != "" {
			found.mirrorProblems[g.ID] = problem
		}
		if silent, is := silentGroupOf(&g); is {
			found.silent = append(found.silent, silent)
		}
		if !g.IsLate() {
			continue
		}
		for t := range g.Topics() {
			if t.IsLate() {
				found.lateTopics[t.Name] = true
			}
		}
		if g.MayHaveConsumers() {
			found.late = append(found.late, g.ID)
		} else if g.At().Sub(g.Rebalanced()) < diagnosis.Late {
			found.late = append(found.late, g.ID) // no members now, but a recent rebalance: its consumer may be in a crash loop
		} else if !g.IsAtBroker && g.Rebalanced().IsZero() && (&diagnosis.Retention{Since: g.RetainedSince(), Time: retention}).EndsSoon(g.At()) {
			found.late = append(found.late, g.ID) // the offsets seem about to expire, but retention starts later if the history shows members after the last commit
		}
	}
	return found
}

// lastingProblem returns the problem with copying a group's offsets to the broker. It returns "" if the problem is so recent that
// a broker's restart may explain it. The exception is a client that bypasses kcoord and uses the group at the broker:
// lastingProblem reports that at once.
func lastingProblem(s coordinator.MirrorStatus) string {
	const brokerRestart = 2 * time.Minute
	if s.Bypass == "" && s.Age < brokerRestart {
		return ""
	}
	return s.Problem
}

// Investigate implements lag.Investigator. With healthy groups, it reads no history and sends at most one request to each broker.
func (s nodeSource) Investigate(snapshot *lag.Snapshot, logs lag.Ranges, previous lag.Evidence) lag.Evidence {
	ctx, cancel := stepContext(snapshot.Began)
	defer cancel()
	found := s.findSuspects(snapshot)
	e := lag.Evidence{OwnRetention: lag.Setting{Time: s.node.OffsetsRetention()}, MirrorProblems: found.mirrorProblems}
	var (
		wg          sync.WaitGroup
		panicked    [9]error
		accidentErr error
	)
	for i, find := range [len(panicked)]func(){
		func() { e.Pasts, e.Failure = s.readPasts(ctx, snapshot, found.late, previous.Pasts) },
		func() { e.Accidents, accidentErr = s.findAccidents(ctx, snapshot, logs) },
		func() { e.Refusals = s.findRefusals() },
		func() { e.RecordRetention = s.logs.RecordRetention(ctx, slices.Collect(maps.Keys(found.lateTopics))) },
		func() { e.Blockers = blockerFinder{inspect.Of(s.node), s.logs}.blockersAt(ctx, snapshot) },
		func() { e.PendingBlockers = s.pendingBlockers(ctx, found.silent) },
		func() {
			if len(snapshot.LateEnds) > 0 {
				e.Bootstrap = s.logs.Bootstrap(ctx)
			}
		},
		func() {
			if found.hasIdleAtBroker {
				e.BrokerRetention = s.logs.OffsetRetention(ctx)
			}
		},
		func() {
			if found.hasMembersAtBroker {
				e.States = s.logs.GroupStates(ctx)
				e.Rebalancing = s.findRebalancing(snapshot, e.States, previous.Rebalancing)
			}
		},
	} {
		wg.Go(func() { panicked[i] = panics.Catch(find) })
	}
	wg.Wait()
	e.Absent = s.findAbsent(snapshot, &e)
	_, e.SharesUnknown = s.logs.shares.all()
	e.Failure = cmp.Or(e.Failure, accidentErr, cmp.Or(panicked[:]...))
	return e
}

func (s nodeSource) findAccidents(ctx context.Context, snapshot *lag.Snapshot, logs lag.Ranges) (map[string]*lag.Accident, error) {
	if snapshot.HasLost {
		s.logs.Accidents.RememberStarts(logs)
	}
	return s.logs.Accidents.Report(ctx, s.node, logs)
}

func (s nodeSource) findRefusals() map[string]membercheck.Refusals {
	report, _ := s.node.MemberChecks() // Scan has reported the shards that cannot be read
	found := map[string]membercheck.Refusals{}
	for _, g := range report.Groups {
		if g.Refusals.Cause != 0 {
			found[g.ID] = g.Refusals
		}
	}
	return found
}

// findAbsent returns the groups that do not exist but still need a finding, because they were deleted or have expired by
// accident, or because kcoord has refused their commits.
func (s nodeSource) findAbsent(snapshot *lag.Snapshot, e *lag.Evidence) map[string]bool {
	absent := map[string]bool{}
	add := func(id string) {
		if _, exists := s.find(snapshot, id); !exists {
			absent[id] = true
		}
	}
	for id, a := range e.Accidents {
		if a.Reset.IsGone {
			add(id)
		}
	}
	for id := range e.Refusals {
		add(id)
	}
	return absent
}

// findRebalancing returns the broker's groups that rebalance now.
func (s nodeSource) findRebalancing(snapshot *lag.Snapshot, states map[string]string, previous map[string]lag.Rebalancing) map[string]lag.Rebalancing {
	found := map[string]lag.Rebalancing{}
	for id, state := range states {
		if !slices.Contains(topicinfo.RebalanceStates, state) {
			continue
		}
		g, exists := s.find(snapshot, id)
		if !exists || !g.IsAtBroker {
			continue
		}
		r, isKnown := previous[id]
		if !isKnown || !r.Previous.Equal(g.Rebalanced()) {
			r = lag.Rebalancing{Since: g.At(), Previous: g.Rebalanced()}
		}
		found[id] = r
	}
	return found
}

func (s nodeSource) find(snapshot *lag.Snapshot, id string) (lag.Group, bool) {
	return snapshot.Find(int(coordinator.ShardOf(id, s.Shards())), id)
}
