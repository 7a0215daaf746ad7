package txn

import (
	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/coordinator/txn/state"
)

// rewrite replaces the stored record of a transactional id. It skips the id if the id has an open transaction from before a
// restore (see isFrozen). It also does not delete a committed transaction whose markers are not written yet. In both cases, the
// caller tries again later.
func (m *Machine) rewrite(e *entry, r machine.Rewrite, out *output) (done machine.Rewritten) {
	for _, replacement := range r.Records {
		if m.isFrozen(e) || replacement.Value == nil && e.status == state.PrepareCommit && m.cfg.HasBrokers {
			continue
		}
		if at, has := m.hard.At(e.id); has && at == replacement.At {
			rec := state.Exactly(replacement.Key, replacement.Value)
			out.Record(rec)
			done.Count(rec.Tombstone)
		}
	}
	return done
}
