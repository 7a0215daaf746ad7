package group

import (
	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/model/history"
)

// rewrite replaces stored records of a group. It skips a record if its partition has a pending offset. The new record would
// follow the pending offset in the log and supersede it, so the pending offset would be lost when its transaction commits.
func (m *Machine) rewrite(e *entry, r machine.Rewrite, out *output) (done machine.Rewritten) {
	g := m.hard.Group(e.id)
	if g == nil {
		return done
	}
	deleted := 0 // the number of deleted records of the kind KindOther
	for _, replacement := range r.Records {
		rec := state.Exactly(replacement.Key, replacement.Value)
		if g.At(&rec) != replacement.At || g.AwaitsTransaction(&rec) {
			continue
		}
		if g.Outdated(&rec) {
			rec.Tombstone, rec.Value = true, nil
		}
		if rec.Kind == state.KindOther {
			rec.Offset.Committed = m.now
		}
		out.Record(rec)
		done.Count(rec.Tombstone)
		if rec.Kind == state.KindOther && rec.Tombstone {
			deleted++
			if rec.Type() == groupmeta.TypeConsumerGroupMetadata { // a downgrade deletes this record in its first step
				m.rememberDowngrade(e, out)
			}
		}
	}
	if deleted > 0 && e.kind == kindConsumer {
		m.close(e) // the remaining members are loaded again when the group is next used
		m.used(e)
		if deleted == g.OtherCount() && g.Classic() == nil && g.Offsets()+g.Pending() > 0 {
			// This rewrite has removed the group's last members, so the retention time of its offsets starts now.
			out.Record(state.Record{Kind: state.KindGroup, Group: e.id, Classic: &state.Classic{ProtocolType: kind.ConsumerProtocol, Since: m.now}})
		}
	}
	if done.Records > 0 {
		m.checkSoon(e)
	}
	return done
}

// rememberDowngrade is called when a forced downgrade deletes a consumer group. If the group has members, it records their
// removal in the group's history.
func (m *Machine) rememberDowngrade(e *entry, out *output) {
	if !m.cfg.History || e.consumer() == nil || e.members.Empty() {
		return
	}
	observed := e.members.Observe()
	r := Rebalance{Cause: history.RemovedByDowngrade, Generation: observed.Generation}
	for _, member := range observed.Consumer.Members {
		r.Turnover = r.Turnover.Leave(member.MemberID, "was removed by a forced downgrade")
	}
	m.history.writeEvent(e.id, rebalanced(r), m.history.journal.Add, out)
}
