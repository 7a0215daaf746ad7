package lags

import (
	"context"
	"sync"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/panics"
)

// Judge looks up the lag of groups in snapshots, and derives their findings.
type Judge struct {
	Node      *coordinator.Node
	Snapshot  *lag.Snapshot // the shared snapshot, from the lag.Cache; nil: there is none yet
	Unwatched *lag.Snapshot // from a BrokerList; may be nil
	Rules     lag.Rules     // for the groups that Snapshot lacks
}

// Finding is a finding with its explanation.
type Finding struct {
	diagnosis.Finding
	Text, Command, SkipCommand, DismissCommand string
}

// Verdict has the lag of a group, and the facts for its findings.
type Verdict struct {
	Lag lag.Group // it has no partitions if the lag is unknown

	isShared bool // Lag is from the shared snapshot
	facts    diagnosis.Facts
	at       time.Time // the time at which the facts hold
}

// StartJudge gets the shared snapshot in the background. The returned function waits for it.
func (s *Service) StartJudge(ctx context.Context) func() Judge {
	j := Judge{Node: s.Inspector.Node(), Rules: s.Cache.Rules()}
	var getting sync.WaitGroup
	getting.Go(func() {
		_ = panics.Catch(func() { j.Snapshot = s.Cache.Quick(ctx, Source(j.Node, s.Logs)) }) // after a panic, Snapshot stays nil
	})
	return func() Judge {
		getting.Wait()
		return j
	}
}

// Verdict returns a group's lag and the facts needed to diagnose the group's problems. It takes both from j.Snapshot if possible,
// because no other source has all the facts. While the group is moving between kcoord and the broker, Verdict ignores the lag in
// j.Snapshot, because the snapshot may lack some of the group's offsets.
func (j Judge) Verdict(l *inspect.Listed) (v Verdict) {
	if j.Snapshot != nil && l.MovingTo == "" {
		v.Lag, v.isShared = j.Snapshot.Find(int(coordinator.ShardOf(l.ID, int(j.Node.Partitions()))), l.ID)
	}
	if j.Snapshot != nil && !v.isShared && l.Members == 0 {
		if facts, isAbsent := j.Snapshot.FactsOfGone(l.ID); isAbsent {
			return Verdict{facts: facts, at: time.Now()}
		}
	}
	if v.isShared {
		v.facts, v.at = j.Snapshot.Facts(&v.Lag), v.Lag.At()
	} else {
		if j.Unwatched != nil && l.IsAtBroker {
			v.Lag, _ = j.Unwatched.Find(0, l.ID)
		}
		v.facts, v.at = diagnosis.Facts{Group: l.ID, Lost: v.Lag.Lost(), Unjudged: j.whyMissing(l)}, time.Now()
		rule := j.Rules.Of(l.ID)
		v.facts.IsIgnored, v.facts.LateAfter = rule.IsIgnored, rule.LateAfter
	}
	v.facts.MirrorProblem = ""
	if l.MirrorProblem != "" {
		v.facts.MirrorProblem = lastingProblem(j.Node.MirrorStatus(l.ID))
	}
	return v
}

// VerdictOf judges a described group.
func (j Judge) VerdictOf(l *inspect.Listed, d *Details) Verdict {
	v := j.Verdict(l)
	if !v.isShared {
		v.facts.Lost = d.Lost()
	}
	return v
}

// RefusalsOf returns the verdict for a group that does not exist. The verdict covers only the group's refused commits. Other
// problems, such as an accidental deletion, are shown in the group's history.
func (j Judge) RefusalsOf(id string) Verdict {
	v := Verdict{facts: diagnosis.Facts{Group: id}, at: time.Now()}
	if j.Snapshot != nil {
		facts, _ := j.Snapshot.FactsOfGone(id)
		v.facts.Refusals = facts.Refusals
	}
	return v
}

// whyMissing says why the snapshot lacks a group. It returns "" if there is nothing to judge: the broker still lists the group,
// but the group has no members, and the deletion of its offsets is confirmed.
func (j Judge) whyMissing(l *inspect.Listed) string {
	switch {
	case l.MovingTo != "":
		return "it is being moved"
	case l.IsAtBroker && j.Node.Watcher() == nil:
		return "the broker owns it, and watch.enable is false"
	case j.Snapshot == nil:
		return "kcoord is still computing the lag"
	case l.Type == cluster.ShareGroup:
		return "the broker has not reported the progress of this share group yet"
	case l.IsAtBroker && j.Snapshot.BrokerUnknown != nil:
		return j.Snapshot.BrokerUnknown.Error()
	case !l.IsAtBroker && j.Snapshot.GroupsUnknown != nil:
		return j.Snapshot.GroupsUnknown.Error()
	case l.IsAtBroker && !j.Node.Watcher().IsCurrent(l.ID): // the group may have lost its last offset: the broker still lists such a group for a while
		if l.Members == 0 && j.Snapshot.WasCleared(l.ID) {
			return ""
		}
		return "kcoord sees neither offsets nor members of it. If its offsets were deleted, kcoord groups restore brings them back"
	}
	return "kcoord has not computed its lag yet"
}

// Findings returns the findings, the most serious first.
func (v *Verdict) Findings() (all []Finding) {
	for _, found := range diagnosis.Diagnose(&v.facts, v.at) {
		text, command := diagnosis.Explain(&v.facts, found.Kind, v.at)
		all = append(all, Finding{found, text, command, diagnosis.SkipCommand(&v.facts, found.Kind, v.at), diagnosis.DismissCommand(v.facts.Group, found.Kind)})
	}
	return all
}

// Rule returns the rule by which the group was judged.
func (v *Verdict) Rule() lag.Rule {
	return lag.Rule{IsIgnored: v.facts.IsIgnored, LateAfter: v.facts.LateAfter}
}

// CatchUpSeconds returns the estimated time until the group has no lag, or nil if there is no estimate.
func (v *Verdict) CatchUpSeconds() *float64 {
	if left, isKnown := diagnosis.CatchUp(&v.facts, v.at); isKnown {
		return new(max(left.Round(time.Second).Seconds(), 1))
	}
	return nil
}
