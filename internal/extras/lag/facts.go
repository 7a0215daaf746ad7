package lag

import (
	"cmp"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
	"github.com/kcoord/kcoord/internal/model/membercheck"
)

// Investigator is a Source that also provides Evidence. A diagnosis needs these facts, and cannot derive them from offsets.
type Investigator interface {
	// Prepare runs once before the scans of a computation.
	Prepare()
	// Investigate runs when the lag is known. The argument previous is the result of the previous computation, and must not change.
	Investigate(s *Snapshot, logs Ranges, previous Evidence) Evidence
}

// Evidence contains the facts that cannot be derived from offsets. Its maps have entries only for the few groups and topics for
// which these facts are needed.
type Evidence struct {
	RecordRetention               map[string]Setting // by topic
	OwnRetention, BrokerRetention Setting            // the retention time of offsets in kcoord, and at the broker
	Blockers                      map[Position]*diagnosis.Blocker
	Bootstrap                     string // see diagnosis.Facts
	// The keys of these maps are groups.
	PendingBlockers map[string]*diagnosis.Blocker // an open transaction whose pending offsets block the group
	Pasts           map[string]*Past
	Accidents       map[string]*Accident
	Refusals        map[string]membercheck.Refusals
	Absent          map[string]bool // the groups that may have findings, but do not exist
	MirrorProblems  map[string]string
	Rebalancing     map[string]Rebalancing // the running rebalances; set only for the broker's groups
	States          map[string]string      // Kafka's name of the state; set only for the broker's groups with members
	// Failure is an error that may have left the evidence of any group incomplete, or nil.
	Failure error
	// SharesUnknown says why the snapshot lacks share groups, or is nil.
	SharesUnknown error
}

// Setting holds the configured retention time of records or offsets, or the reason why kcoord does not know it.
type Setting struct {
	Time    time.Duration // 0: no limit, or unknown
	Unknown string        // why the time is unknown
}

// Position is an offset in a partition.
type Position struct {
	timeline.Partition
	Offset int64
}

// PositionOf returns the position of a group in a partition.
func PositionOf(p *diagnosis.Partition) Position {
	return Position{timeline.Partition{Topic: p.Topic, Number: p.Number}, p.Offset}
}

// Past is the result of a read of a group's history.
type Past struct {
	diagnosis.Past
	ReadAt time.Time // when the history was read; zero: not read yet, although the group has had many recent rebalances
	// Emptied is when the last member left, or zero. Source.Scan cannot report this time for a group that is not in memory.
	Emptied time.Time
	// Position and Rebalanced describe the group at the time when its history was read. The embedded diagnosis.Past.Progress is
	// valid only while the group still has this position, and has not rebalanced again.
	Position   Position
	Rebalanced time.Time
}

// Rebalancing describes a rebalance in progress, for a group that the broker coordinates. It supplements the broker's log, which
// shows a rebalance only after the rebalance has ended.
type Rebalancing struct {
	Since    time.Time // when kcoord first saw it
	Previous time.Time // when the group's previous rebalance ended
}

// Facts returns the facts of a group at the time g.At.
func (s *Snapshot) Facts(g *Group) diagnosis.Facts {
	e := &s.evidence
	f := diagnosis.Facts{
		Group: g.ID, Members: g.Members, IsShare: g.isShare, MirrorProblem: e.MirrorProblems[g.ID], Refusals: e.Refusals[g.ID],
		Committed: g.Committed(), Rebalanced: g.Rebalanced(), RebalancingSince: timeOf(g.rebalancingSince),
		Records: g.records, Lost: g.lost, LostSince: timeOf(g.lostSince),
		Age: duration(g.recordAge), WaitingSince: timeOf(g.waitingSince), LacksAges: !s.HasAges, Slowest: g.Slowest(),
		Uncommitted: g.Uncommitted, BeyondEnd: g.BeyondEnd, WithoutEnd: g.WithoutEnd, WithoutAge: int(g.withoutWait), Unreadable: int(g.unreadable),
		Waited: duration(g.waited), Arriving: g.arriving, NeverAssigned: g.neverAssigned, Unjudged: s.unjudged[g.ID],
	}
	f.IsIgnored, f.LateAfter = g.Rule.IsIgnored, g.Rule.LateAfter
	f.PendingBlocker, f.Bootstrap = e.PendingBlockers[g.ID], e.Bootstrap
	stall := s.stalls[g.ID]
	f.MayHaveMoved = stall.isRefuted || stall.failure != nil
	if g.IsAtBroker && g.watchProblem != nil {
		f.Unjudged = g.watchProblem.Error()
	} else if err := cmp.Or(s.losses[g.ID].failure, stall.failure); err != nil {
		f.Unjudged = "it may have stopped or lost records, but its coordinator has not confirmed its offsets: " + err.Error()
	} else if e.Failure != nil {
		f.Unjudged = e.Failure.Error()
	}
	if f.Trend, f.HasTrend = g.Change(); f.HasTrend {
		f.TrendSince = timeOf(g.older.at)
		f.Advance = float64(g.offsets-g.older.offsets) * 60_000 / float64(g.now-g.older.at)
		f.MinutesOfSlowestPartition = g.minutesOfSlowestPartition()
		f.TrendPause = float64(g.sample().pause-g.older.pause) / float64(g.now-g.older.at)
	}
	offsets, retained := e.OwnRetention, g.retainedSince
	if g.IsAtBroker {
		offsets, f.RebalancingSince = e.BrokerRetention, e.Rebalancing[g.ID].Since
	}
	if past := e.Pasts[g.ID]; past != nil {
		// The group's history may show a stuck offset in a partition other than f.Slowest. If that other partition is also late
		// (see Group.Late), it replaces f.Slowest.
		if past.Position != PositionOf(&f.Slowest) && g.slowest.quietFor(g.now) == 0 && !past.StillSince.IsZero() {
			for p := range g.Late() {
				if PositionOf(&p) == past.Position {
					f.Slowest = p
				}
			}
		}
		f.Past, f.IsPastUnread = past.Past, past.ReadAt.IsZero()
		if past.Position != PositionOf(&f.Slowest) || !past.Rebalanced.Equal(f.Rebalanced) {
			f.Past.Progress = diagnosis.Progress{}
		}
		if g.Members == 0 && g.rebalanced == 0 {
			f.Rebalanced, retained = past.Emptied, max(retained, millis(past.Emptied))
		}
	}
	s.outage.excuse(&f, g.At())
	if a := e.Accidents[g.ID]; a != nil {
		a.addTo(&f)
	}
	if f.Age >= diagnosis.Late {
		f.Blocker, f.RecordRetention = e.Blockers[PositionOf(&f.Slowest)], e.firstToExpire(g)
		f.OffsetRetention = diagnosis.Retention{Since: timeOf(retained), Time: offsets.Time, Unknown: offsets.Unknown}
	}
	return f
}

// State returns Kafka's name for the state of a group, or "" if it is unknown.
func (s *Snapshot) State(g *Group) string {
	if state := s.evidence.States[g.ID]; state != "" && g.IsAtBroker {
		return state
	}
	if g.Members == 0 && s.KnowsMembers(g) {
		return "Empty"
	}
	return states[g.state]
}

// KnowsMembers reports whether g.Members is current and exact. If the broker coordinates the group, kcoord's view of it may be
// out of date, or kcoord may lack the permission to see its members.
func (s *Snapshot) KnowsMembers(g *Group) bool {
	if !g.IsAtBroker {
		return true
	}
	return g.watchProblem == nil && s.unjudged[g.ID] == ""
}

// firstToExpire returns the retention of the topic whose unread records the broker will delete first. It considers only the
// topics in which the group is late (see Total.IsLate).
func (e *Evidence) firstToExpire(g *Group) (first diagnosis.Retention) {
	var unknown diagnosis.Retention
	for t := range g.allTopics {
		if !t.IsLate() || t.age == unknownAge { // the broker deletes records by their timestamps, so without an age the time of deletion is unknown
			continue
		}
		setting := e.RecordRetention[t.Name]
		r := diagnosis.Retention{Topic: t.Name, Since: timeOf(g.now - t.age), Time: setting.Time, Unknown: setting.Unknown}
		endsFirst := first.Time == 0 || r.Since.Add(r.Time).Before(first.Since.Add(first.Time))
		if r.Unknown != "" {
			unknown = r
		} else if r.Time > 0 && endsFirst {
			first = r
		}
	}
	if unknown.Unknown != "" && !first.EndsSoon(g.At()) {
		return unknown
	}
	return first
}

// timeOf is the reverse of millis.
func timeOf(millis int64) time.Time {
	if millis <= 0 {
		return time.Time{}
	}
	return time.UnixMilli(millis)
}

// duration converts an age in milliseconds to a time.Duration. It returns 0 for an unknown age.
func duration(millis int64) time.Duration {
	const century = 100 * 365 * 24 * 3_600_000 // a time.Duration overflows at about three centuries
	return time.Duration(min(max(millis, 0), century)) * time.Millisecond
}
