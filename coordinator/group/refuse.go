package group

import (
	"math"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/internal/setaside"
	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// maxDeletion limits the size of the records of one deletion, or of one change by an operator, in bytes. It is higher than the
// limit for other requests, so that kcoord can delete groups that are too large for Kafka 4.4.0 to delete.
const maxDeletion = 64 << 20

// maxBatch returns the limit for the records of a client's request, in bytes. It is never below Kafka's default.
func (c *Config) maxBatch() int { return min(max(c.MaxBatchBytes, machine.MaxBatch), maxDeletion) }

// maxOffsets returns an upper bound for the number of offsets that fit in a batch.
func (c *Config) maxOffsets() int { return c.maxBatch() / 32 }

// Limit implements machine.Machine.
func (m *Machine) Limit(req Request) int {
	if m.isUnlimited {
		return math.MaxInt
	}
	switch req.(type) {
	case Delete, DeleteOffsets:
		return maxDeletion
	case SetOffsets:
		return math.MaxInt // maySetOffsets checks the size instead, so that a dry run is checked too
	case machine.Rewrite, Marker, Check, ownership.Request, history.Put, setaside.Remove, setaside.PutBack, setaside.Expire:
		return math.MaxInt // these requests only change what is already stored, so their size is not limited
	}
	return m.cfg.maxBatch()
}

// Refuse implements machine.Machine. Clients get UNKNOWN_SERVER_ERROR, as from Kafka.
func (m *Machine) Refuse(now time.Time, in machine.Input[Request], out *output) {
	m.begin(now, out)
	m.counts = m.before
	out.Effects = slices.DeleteFunc(out.Effects, func(e Effect) bool { _, is := e.(history.Written); return is })
	in.Req, _ = splitSender(in.Req)
	id, _ := in.Req.Entity()
	e := m.dir.Entry(id)
	switch r := in.Req.(type) {
	case Sync: // all members that wait for the assignment get an error
		for i := range out.Replies {
			out.Replies[i].Resp = refuseSync(r, unknownServerError)
		}
		out.Effects = out.Effects[:0] // do not report the end of the rebalance, because its assignments were not stored
		e.classic().LoseAssignments(&m.step)
	case Join: // a static member has joined again, and its new metadata makes the group's record too large
		m.restore(e)
		for i := range out.Replies {
			if out.Replies[i].Token == in.Token {
				out.Replies[i].Resp = e.classic().RefuseRejoin()
			}
		}
	default:
		out.Reset()
		op := operation{m: m, e: e, token: in.Token, out: out, refusal: unknownServerError}
		op.run(in.Req)
		if !e.Stored || e.members == nil { // the refused request has created or deleted the group in memory, so undo that
			m.restore(e)
		}
	}
	m.end(e, out)
}

// restore discards the members in memory, and loads them again from the group's records, as after a restart.
func (m *Machine) restore(e *entry) {
	m.close(e)
	m.revive(e)
	m.checkSoon(e)
}
