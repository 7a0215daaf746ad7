package lag

import (
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
)

// outage is the latest period in which brokers did not answer. Consumers could not work then, so it must not make them late.
type outage struct {
	first, last time.Time // the times of the first and the last computation that have seen it
	isRunning   bool      // the latest computation has seen it
}

// follow returns the outage, updated with one more computation. A failure to read the broker's groups extends an outage but never
// begins one, because such failures also occur after each start of kcoord.
func (o outage) follow(s *Snapshot, now time.Time) outage {
	lacksEnds := s.EndsUnknown != nil || s.BrokerEndsUnknown != nil
	hasBrokerProblem := lacksEnds || s.BrokerUnknown != nil
	switch {
	case o.isRunning && hasBrokerProblem:
		o.last = now
	case lacksEnds:
		o = outage{first: s.Began, last: now, isRunning: true}
	default:
		o.isRunning = false
	}
	return o
}

// explains reports whether a rebalance may have come from sessions that timed out in the outage.
func (o outage) explains(r diagnosis.Rebalance) bool {
	return r.At.After(o.first) && r.At.Before(o.last.Add(diagnosis.Late))
}

// excuse removes the effects of an outage from a group's facts. It drops the rebalances that the outage explains. The group's
// records count as waiting only from the outage's end, unless its offset was already stuck before the outage. A long outage
// changes no facts, because it usually concerns only some partitions.
func (o outage) excuse(f *diagnosis.Facts, now time.Time) {
	if o.first.IsZero() || o.isRunning || o.last.Sub(o.first) > diagnosis.MaxPause {
		return
	}
	if slices.ContainsFunc(f.Past.Rebalances, o.explains) {
		f.Past.Rebalances = slices.DeleteFunc(slices.Clone(f.Past.Rebalances), o.explains)
	}
	if now.Sub(o.last) >= 2*diagnosis.Late {
		return
	}
	if f.RebalancingSince.After(o.first) { // it waits for the sessions of members that could not leave
		f.RebalancingSince = time.Time{}
	}
	before := o.first.Add(-diagnosis.Late)
	hadStood := now.Add(-f.Age).Before(before) && f.Slowest.Committed.Before(before)
	if !hadStood && f.WaitingSince.Before(o.last) {
		f.WaitingSince = o.last
	}
}
