package lag

import (
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
)

// outage is the latest period in which brokers did not answer. Consumers could not work during that period, so their groups must
// not be reported as late because of it.
type outage struct {
	first, last time.Time // the times of the first and the last computation that saw the outage
	isRunning   bool      // the latest computation still saw the outage
}

// follow returns the outage, updated with the latest snapshot of the lag. A failure to read end offsets begins or extends an
// outage. A failure to read the groups that the broker coordinates extends an outage, but does not begin one, because that
// failure also occurs after each start of kcoord.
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

// explains reports whether the outage may have caused a rebalance, because members' sessions timed out.
func (o outage) explains(r diagnosis.Rebalance) bool {
	return r.At.After(o.first) && r.At.Before(o.last.Add(diagnosis.Late))
}

// excuse removes the effects of a broker outage from the facts about a group. It drops the rebalances that the outage may have
// caused. It also measures the wait of the group's records from the end of the outage, unless the group was already stuck before
// the outage.
//
// A long outage usually affects only some partitions, so excuse does nothing after such an outage.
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
	if f.RebalancingSince.After(o.first) { // the rebalance may only be waiting for the session timeouts of members that could not leave during the outage
		f.RebalancingSince = time.Time{}
	}
	before := o.first.Add(-diagnosis.Late)
	hadStood := now.Add(-f.Age).Before(before) && f.Slowest.Committed.Before(before)
	if !hadStood && f.WaitingSince.Before(o.last) {
		f.WaitingSince = o.last
	}
}
